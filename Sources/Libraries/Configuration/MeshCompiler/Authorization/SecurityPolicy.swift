import MeshObjects
import Primitives
import SnapshotModel

/// A security policy object, decoded once and shared by all snapshots that contain it.
final class SecurityPolicy: Sendable {
  let source: VersionedObject
  let target: PolicyTarget
  let content: Content

  enum Content: Sendable {
    case authorization(AuthorizationCompiler.Policy)
    case tokens([TokenRule])
    case peers(PeerAuthentication)
  }

  var namespace: String { source.stored.key.namespace }
  var authorization: AuthorizationCompiler.Policy? { if case .authorization(let policy) = content { policy } else { nil } }
  var tokens: [TokenRule] { if case .tokens(let rules) = content { rules } else { [] } }
  var peers: (namespace: String, spec: PeerAuthentication)? {
    if case .peers(let spec) = content { (namespace, spec) } else { nil }
  }

  /// Whether this is an enforced ALLOW policy with a workload selector or target references.
  var allowsAtChosenPlaces: Bool {
    guard let authorization, authorization.spec.action == .allow, !authorization.isDryRun else { return false }
    return target.isChosen
  }

  /// Returns nil if the object is not a security policy.
  init?(_ source: VersionedObject, _ compiler: AuthorizationCompiler, isOfTeam: Bool) {
    self.source = source
    let object = source.stored
    switch object.object.spec {
    case .authorizationPolicy(let spec):
      let isDryRun = PolicyRules.isDryRun(object.object.meta)
      target = spec.target
      content = .authorization(
        compiler.prepared(AuthorizationCompiler.Policy(key: object.key, spec: spec, isDryRun: isDryRun)))
    case .requestAuthentication(let spec):
      target = spec.target
      content = .tokens(
        spec.rules.enumerated().map { number, rule in
          TokenRule(
            rule, from: .init(namespace: object.key.namespace, policy: object.key.name, rule: number), isOfTeam: isOfTeam)
        })
    case .peerAuthentication(let spec):
      target = spec.target
      content = .peers(spec)
    default: return nil
    }
  }

  static func isOlder(_ a: SecurityPolicy, _ b: SecurityPolicy) -> Bool { VersionedObject.isOlder(a.source, b.source) }
}

/// The security objects of the mesh by namespace, oldest first.
struct SecurityPolicies: Sendable {
  private var byKey: [ObjectKey: SecurityPolicy] = [:]
  private var byNamespace: [String: [SecurityPolicy]] = [:]

  var isEmpty: Bool { byKey.isEmpty }
  var all: some Collection<SecurityPolicy> { byKey.values }

  /// Stores a policy, or removes it if nil, and returns the previous one.
  mutating func put(_ new: SecurityPolicy?, at key: ObjectKey) -> SecurityPolicy? {
    let old = byKey.removeValue(forKey: key)
    if let old { byNamespace[key.namespace]?.removeAll { $0 === old } }
    guard let new else { return old }
    byKey[key] = new
    let older = (byNamespace[key.namespace] ?? []).partitionPoint { SecurityPolicy.isOlder($0, new) }
    byNamespace[key.namespace, default: []].insert(new, at: older)
    return old
  }

  func of(_ namespaces: Set<String>) -> [SecurityPolicy] {
    let found = namespaces.compactMap { byNamespace[$0] }
    return found.count == 1 ? found[0] : found.joined().sorted(by: SecurityPolicy.isOlder)
  }
}
