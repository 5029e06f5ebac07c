import Primitives

/// A reference in an object that a client cannot resolve, with the message that `apply` and `analyze` print.
struct UnresolvedReference {
  enum Subject: Equatable {
    /// No object or registration defines the host.
    case unknownHost(String)
    case hiddenHost
    case port
    case subset
    case gateway
    case delegate
    case grant
    case backend
    case namespace
  }

  let subject: Subject
  var code: String = Code.referenceNotFound
  let path: FieldPath
  let reason: String
  var hint: String?
  /// The reference also fails the lenient check of Istio's analyzers, which ignore who uses the route.
  var isEvident: Bool = false

  func isSuppressed(by object: MeshObject) -> Bool {
    guard let suppressed = AnalysisInput.suppressedCodes(object.meta.annotations) else { return false }
    return suppressed.contains(code) || suppressed.contains("*")
  }

  static func unknown(host: String, at path: FieldPath) -> UnresolvedReference {
    UnresolvedReference(subject: .unknownHost(host), path: path, reason: "no service is known as \(host)")
  }

  /// - Parameter place: such as `the namespace shop`.
  static func hidden(host: String, from place: String, at path: FieldPath) -> UnresolvedReference {
    UnresolvedReference(
      subject: .hiddenHost, path: path, reason: "\(host) is not exported to \(place)",
      hint: "add that namespace to the service's exportTo, or to the mesh's defaultServiceExportTo if the service has none")
  }

  /// The problem to report when `discoverySelectors` exclude the object's own namespace.
  static func ignored(in namespace: String) -> UnresolvedReference {
    UnresolvedReference(
      subject: .namespace, code: Code.notEnforced, path: .root / "metadata",
      reason: "accepted, not enforced: discoverySelectors do not select namespace \(namespace)",
      hint: DiscoveredNamespaces.remedy)
  }

  static func unknown(gateway: String, at path: FieldPath) -> UnresolvedReference {
    UnresolvedReference(subject: .gateway, path: path, reason: "the Gateway \(gateway) is not found", isEvident: true)
  }

  static func unknown(port: Int, of host: String, at path: FieldPath) -> UnresolvedReference {
    UnresolvedReference(subject: .port, path: path, reason: "\(host) has no port \(port)")
  }

  /// - Parameter defined: the subsets that may be named in the hint.
  static func unknown(subset: String, of host: String, among defined: [String], at path: FieldPath) -> UnresolvedReference {
    let candidates = defined.count <= ConfigLimits.hintCandidatesMax ? defined : []
    let nearest = Spelling.nearest(to: subset, among: candidates).map { "did you mean '\($0)'? " }
    let others = defined.isEmpty ? "" : "its subsets are \(listed(defined)); "
    return UnresolvedReference(
      subject: .subset, path: path, reason: "no DestinationRule for \(host) defines the subset '\(subset)'",
      hint: (nearest ?? others) + "until one does, requests get 503", isEvident: true)
  }

  static func listed(_ names: [String]) -> String { names.listed(atMost: ConfigLimits.hintNamesMax) }
}
