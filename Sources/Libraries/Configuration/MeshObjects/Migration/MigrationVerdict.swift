import Primitives

/// Reports how this mesh would treat each object in a set of files, for users migrating from Istio.
public struct MigrationVerdict: Encodable, Sendable {
  public enum Outcome: String, Encodable, Sendable, CaseIterable {
    case inForce
    /// Some field has no effect, or behaves differently than in Istio.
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

  /// A migration step that is needed besides applying the files. The reported outcomes assume that it has been done.
  public struct Step: Encodable, Hashable, Sendable {
    public let reason: String
    public let command: String?
  }

  /// All Istio, Gateway API and Ingress objects, and objects of other kinds only if they have something to report.
  public let objects: [Object]
  public let steps: [Step]
  /// The number of warnings that would also apply with Istio, such as a Service or Secret missing from the files.
  public let warnings: Int
  /// Whether this mesh supports everything that Istio would serve. Unrendered templates are not considered.
  public let isWhole: Bool

  public func count(_ outcome: Outcome) -> Int { objects.count { $0.outcome == outcome } }

  /// Objects that Istio would serve.
  public var served: Int { objects.count - count(.notIstios) - count(.notRendered) }

  /// Validates the objects together, as `apply` would. If an object has several variants, the one in the same folder is used.
  ///
  /// - Parameters:
  ///   - classes: the classes of other controllers that are treated as if `gateway adopt` had taken them over.
  ///   - furtherChecks: the checks of `apply` that need the host, such as compiling a script.
  public init(
    _ sources: [ConfigSource], namespace: String = "default", adopting classes: [String] = [],
    settings: ReferenceRules.Settings = ReferenceRules.Settings(),
    furtherChecks: (MeshObject) -> [Finding] = { _ in [] }
  ) {
    var adopted = AdoptedClasses(nil)
    adopted.names = Set(classes.filter(AdoptedClasses.isClassName))
    let adoption = adopted.names.isEmpty ? [] : [ConfigSource(name: "", text: adopted.yaml)]
    let repository = Repository(sources + adoption, namespace: namespace)
    var classifier = MigrationClassifier(repository, settings: settings)
    objects = repository.folders.flatMap { classifier.objects(of: $0, furtherChecks) }
    classifier.noteGatewaysOfInstallation()
    let adopt = "mesh-node gateway adopt " + adopted.names.sorted().joined(separator: " ")
    steps = adoption.map { _ in Step(reason: "serve the classes of other controllers", command: adopt) } + classifier.steps.all
    warnings = classifier.warnings
    let outcomes = Set(objects.map(\.outcome))
    isWhole = outcomes.contains(.inForce) && outcomes.isDisjoint(with: [.partly, .withoutEffect, .refused])
  }
}
