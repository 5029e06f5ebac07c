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
    var portsClosedByStayingPolicies: Set<GuardedPort> = []
    var workloadPolicies: [(key: ObjectKey, policy: AuthorizationPolicy, gatewayPorts: [GuardedPort])] = []
    for stored in targets.all(.authorizationPolicy).sorted(by: { $0.key < $1.key }) {
      guard case .authorizationPolicy(let policy) = stored.object.spec else { continue }
      let gatewayPorts = ports.selected(by: policy.target, in: stored.key.namespace).filter(\.isOfGateway)
      let decides = policy.action != .audit && !PolicyRules.isDryRun(stored.object.meta)
      if !Self.selectsWorkload(policy.target, in: stored.key.namespace, targets) {
        staying.append(Self.policy(stored.key, at: gatewayPorts))
        if decides, policy.action == .allow { portsClosedByStayingPolicies.formUnion(gatewayPorts) }
      } else if decides {
        workloadPolicies.append((stored.key, policy, gatewayPorts))
      }
    }
    shared = workloadPolicies.compactMap { key, policy, gatewayPorts in
      let isDefaultDeny = policy.action == .allow && policy.rules.isEmpty
      let changed = gatewayPorts.filter { !isDefaultDeny || !portsClosedByStayingPolicies.contains($0) }
      return changed.isEmpty ? nil : Self.policy(key, at: changed)
    }
  }

  private static func selectsWorkload(_ target: PolicyTarget, in namespace: String, _ targets: PolicyTargets) -> Bool {
    target.references.contains { $0.kind == "Service" || $0.kind == "ServiceEntry" }
      || targets.workloads(seenFrom: namespace).contains { target.selects($0.labels) }
  }

  private static func policy(_ key: ObjectKey, at gatewayPorts: [GuardedPort]) -> Policy {
    Policy(namespace: key.namespace, name: key.name, gateways: Set(gatewayPorts.map(\.owner)).sorted())
  }
}
