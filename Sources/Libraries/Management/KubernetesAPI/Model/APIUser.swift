import Consensus
import MeshObjects
import Primitives

/// A person or a controller, as a kubeconfig names them.
public struct APIUser: Hashable, Sendable {
  public enum Role: String, CaseIterable, Sendable {
    case admin, viewer, canary
  }

  public let name: String
  public let role: Role
  /// Without this grant, Secrets can at most be written.
  public let readsSecrets: Bool
  /// The namespaces of the user's team; empty for the whole cluster.
  private(set) var namespaces: [String] = []
  /// The mesh-wide configuration namespaces closed to this user: entirely for a team, and for writes otherwise.
  var meshNamespaces: Set<String> = []

  private static let urnPrefix = ["mesh-node", "user"]
  private static let secretsGrant = "secrets"
  public static let nameRule = "a user's name has 1 to \(KubernetesLimits.nameBytesMax) bytes and no control characters"

  public init?(name: String, role: Role, readsSecrets: Bool) {
    guard (1...KubernetesLimits.nameBytesMax).contains(name.utf8.count),
      name.unicodeScalars.allSatisfy({ $0 >= " " && !$0.steersTerminals })
    else { return nil }
    self.name = name
    self.role = role
    self.readsSecrets = readsSecrets
  }

  init?(_ record: KubeconfigRecord) {
    guard let role = Role(rawValue: record.role) else { return nil }
    self.init(name: record.user, role: role, readsSecrets: record.readsSecrets)
    namespaces = record.namespaces.map(\.string)
  }

  /// `urn:mesh-node:user:NAME:ROLE[:secrets]`. It is no SPIFFE id, so a user is no workload, and no workload is a user.
  var urn: [String] { Self.urnPrefix + [name, role.rawValue] + (readsSecrets ? [Self.secretsGrant] : []) }

  init?(urn: [String]) {
    let rest = Array(urn.dropFirst(Self.urnPrefix.count))
    guard rest.count >= 2, let role = Role(rawValue: rest[1]) else { return nil }
    self.init(name: rest[0], role: role, readsSecrets: rest.count > 2)
    guard self.urn == urn else { return nil }
  }

  var isTeam: Bool { !namespaces.isEmpty }

  /// Whether the user's writes, and the deletions that follow from them, may reach a namespace.
  func mayChange(_ namespace: String) -> Bool {
    !meshNamespaces.contains(namespace) && (!isTeam || namespaces.contains(namespace))
  }

  /// Filters findings for this user. A team learns that objects in other namespaces block its change, but no details.
  func visible(_ findings: [Finding]) -> [Finding] {
    findings.compactMap { finding in
      // A finding names its object as `Kind namespace/name`, or as `Kind name` if it has no namespace.
      let parts = (finding.object.split(separator: " ").last ?? "").split(separator: "/")
      let isOfOtherNamespace: Bool = parts.count == 2 && !namespaces.contains(String(parts[0]))
      guard isTeam, isOfOtherNamespace else { return finding }
      guard finding.severity == .error else { return nil }
      return Finding(
        severity: .error, code: finding.code, reason: "an object of another namespace stands in the way",
        hint: "ask an administrator")
    }
  }

  struct Denial: Equatable {
    /// The missing permission, for the audit log.
    let right: String
    let reason: String
  }

  private static let canaryKinds: Set<ObjectKind> = [
    .service, .virtualService, .destinationRule, .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute,
  ]

  /// Why the user may not do this; nil when they may. Decides requests and access reviews alike.
  ///
  /// - Parameter object: its namespace is empty for all namespaces, its name for all objects.
  func denial(of verb: Verb, on resource: Resource, _ object: ObjectName = ObjectName(name: "")) -> Denial? {
    if resource.storage == .review { return nil }
    if let denial = denialByNamespace(of: verb, on: resource, object) { return denial }
    if Verb.reading.contains(verb) {
      guard resource.isSecret, !readsSecrets else { return nil }
      return Denial(
        right: "a kubeconfig with --secrets",
        reason: "reading Secrets needs a kubeconfig from 'mesh-node cluster kubeconfig --secrets'; "
          + "'kubectl create', 'kubectl apply --server-side' and Helm with HELM_DRIVER=configmap do not read them")
    }
    switch role {
    case .admin: return nil
    case .viewer: return Self.needsAdmin("the role viewer only reads")
    case .canary:
      let isAllowed =
        resource.configurationKind.map(Self.canaryKinds.contains) ?? (!resource.isDefinition && resource.inertKind == nil)
      if isAllowed { return nil }
      return Self.needsAdmin("the role canary writes Services, routes, DestinationRules, custom resources, Events and Leases")
    }
  }

  private func denialByNamespace(of verb: Verb, on resource: Resource, _ object: ObjectName) -> Denial? {
    let namespace = resource.isNamespaced ? object.namespace : ""
    guard isTeam else {
      guard !Verb.reading.contains(verb), !mayChange(namespace) else { return nil }
      return Self.needsAdmin("the role canary writes nothing in \(namespace)")
    }
    let isOwnNamespace = resource.configurationKind == .namespace && verb == .get && mayChange(object.name)
    if isOwnNamespace || mayChange(namespace) { return nil }
    let isClusterWide = namespace.isEmpty || meshNamespaces.contains(namespace)
    let right = isClusterWide ? "a kubeconfig for the whole cluster" : "a kubeconfig for the namespace \(namespace)"
    let remedy = resource.isNamespaced ? "use -n with one of these, or ask an administrator" : "ask an administrator"
    return Denial(
      right: right, reason: "that needs \(right), and this one is for \(namespaces.joined(separator: ", ")); \(remedy)")
  }

  private static func needsAdmin(_ reason: String) -> Denial {
    Denial(right: "the role admin", reason: "\(reason); this needs the role admin")
  }

  func authorize(_ verb: Verb, on resource: Resource, _ object: ObjectName, denied: DeniedAction.Report) throws {
    guard let denial = denial(of: verb, on: resource, object) else { return }
    let place = object.namespace.isEmpty ? "" : " in \(object.namespace.prefix(DNSLabel.bytesMax))"
    let act = "\(verb.rawValue) \(resource.qualifiedName)\(place)"
    denied(DeniedAction(.kubernetesUser(name), mayNot: act, needs: String(denial.right.prefix(KubernetesLimits.nameBytesMax))))
    throw StatusError(.forbidden, "user \"\(name)\" cannot \(act): \(denial.reason)")
  }
}
