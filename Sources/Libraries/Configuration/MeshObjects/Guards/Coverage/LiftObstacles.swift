import Primitives

/// The AuthorizationPolicies that `policy lift` must not simply delete. Gateways face the internet, and rolling back does not
/// require opening them.
public struct LiftObstacles: Codable, Hashable, Sendable {
  public struct Policy: Codable, Hashable, Sendable {
    public let namespace: String
    public let name: String
    /// The display names of the affected gateways, such as `the Gateway default/door`.
    public let gateways: [String]
  }

  /// Policies that select only gateways, or something that is not running and may be a gateway.
  public private(set) var staying: [Policy] = []
  /// Policies that select workloads, but whose removal would also change what a gateway admits.
  public private(set) var shared: [Policy] = []

  public init(_ objects: [StoredObject], settings: ReferenceRules.Settings) {
    let targets = PolicyTargets(Dictionary(objects.map { ($0.key, $0) }) { $1 }, settings)
    let ports = GuardedPorts(targets)
    var closedWithoutThem: Set<GuardedPort> = []
    var wide: [(key: ObjectKey, policy: AuthorizationPolicy, doors: [GuardedPort])] = []
    for stored in targets.all(.authorizationPolicy).sorted(by: { $0.key < $1.key }) {
      guard case .authorizationPolicy(let policy) = stored.object.spec else { continue }
      let doors = ports.selected(by: policy.target, in: stored.key.namespace).filter(\.isOfGateway)
      let decides = policy.action != .audit && !PolicyRules.isDryRun(stored.object.meta)
      if !Self.selectsWorkload(policy.target, in: stored.key.namespace, targets) {
        staying.append(Self.policy(stored.key, at: doors))
        if decides, policy.action == .allow { closedWithoutThem.formUnion(doors) }
      } else if decides {
        wide.append((stored.key, policy, doors))
      }
    }
    shared = wide.compactMap { key, policy, doors in
      let isDefaultDeny = policy.action == .allow && policy.rules.isEmpty
      let changed = doors.filter { !isDefaultDeny || !closedWithoutThem.contains($0) }
      return changed.isEmpty ? nil : Self.policy(key, at: changed)
    }
  }

  private static func selectsWorkload(_ target: PolicyTarget, in namespace: String, _ targets: PolicyTargets) -> Bool {
    target.references.contains { $0.kind == "Service" || $0.kind == "ServiceEntry" }
      || targets.workloads(seenFrom: namespace).contains { target.selects($0.labels) }
  }

  private static func policy(_ key: ObjectKey, at doors: [GuardedPort]) -> Policy {
    Policy(namespace: key.namespace, name: key.name, gateways: Set(doors.map(\.owner)).sorted())
  }
}
