import Primitives

/// What would become of each object of some files here, for somebody who comes from Istio.
public struct MigrationVerdict: Encodable, Sendable {
  public enum Outcome: String, Encodable, Sendable, CaseIterable {
    case inForce
    /// A field has no effect, or another one than with Istio.
    case partly
    case withoutEffect
    case refused
    /// Istio would not serve it either: it is for another controller, or of a kind that Istio does not have.
    case notIstios
    /// A template or a patch, of which nothing can be said before it is rendered.
    case notRendered
  }

  public struct Cause: Encodable, Hashable, Sendable {
    public let code: String
    public let line: Int
    public let path: String
    public let message: String
  }

  public struct Object: Encodable, Sendable {
    public let kind: String
    /// `namespace/name`; empty where the document cannot be read.
    public let name: String
    public let file: String
    public let line: Int
    public let outcome: Outcome
    public let causes: [Cause]
  }

  /// Something to do besides applying the files. The outcomes hold once it is done.
  public struct Step: Encodable, Hashable, Sendable {
    public let reason: String
    public let command: String?
  }

  /// The objects of Istio and the Gateway API, and Ingresses; of other kinds only those that something has to be said of.
  public let objects: [Object]
  public let steps: [Step]
  /// Warnings that are the same with Istio, such as of a Service or a Secret that the files do not have.
  public let warnings: Int
  /// Whether everything that Istio would serve is in force. It says nothing of what is not rendered.
  public let isWhole: Bool

  public func count(_ outcome: Outcome) -> Int { objects.count { $0.outcome == outcome } }

  /// Objects that Istio would serve.
  public var served: Int { objects.count - count(.notIstios) - count(.notRendered) }

  /// Judges each object as `apply` would, beside the other objects. Of several variants of one, those of its own folder count.
  ///
  /// - Parameters:
  ///   - classes: of other controllers, judged as after `gateway adopt`.
  ///   - furtherChecks: those of `apply` that need the host, such as compiling a script.
  public init(
    _ sources: [ConfigSource], namespace: String = "default", adopting classes: [String] = [],
    settings: ReferenceRules.Settings = ReferenceRules.Settings(),
    furtherChecks: (MeshObject) -> [Finding] = { _ in [] }
  ) {
    var adopted = AdoptedClasses(nil)
    adopted.names = Set(classes.filter(AdoptedClasses.isClassName))
    let adoption = adopted.names.isEmpty ? [] : [ConfigSource(name: "", text: adopted.yaml)]
    let repository = Repository(sources + adoption, namespace: namespace)
    var judge = MigrationJudge(repository, settings: settings)
    objects = repository.folders.flatMap { judge.objects(of: $0, furtherChecks) }
    judge.noteGatewaysOfInstallation()
    let adopt = "mesh-node gateway adopt " + adopted.names.sorted().joined(separator: " ")
    steps = adoption.map { _ in Step(reason: "serve the classes of other controllers", command: adopt) } + judge.steps.all
    warnings = judge.warnings
    let outcomes = Set(objects.map(\.outcome))
    isWhole = outcomes.contains(.inForce) && outcomes.isDisjoint(with: [.partly, .withoutEffect, .refused])
  }
}
