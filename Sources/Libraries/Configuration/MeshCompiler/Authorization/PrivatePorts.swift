import Primitives
import SnapshotModel

/// Denies mesh traffic to ports that the `adopt` command found unreachable from other hosts, unless a policy allows it.
///
/// A caller without an identity has passed the firewall. The host's own programs and the containers of a shared network reached the
/// ports before, and a gateway calls only what an operator has routed.
struct PrivatePorts {
  private let rules: [AuthorizationRule]

  /// - Parameter neighbours: the workloads of the same node.
  init?(of record: WorkloadRecord, among neighbours: [WorkloadRecord], rootNamespace: String) {
    let labels = PrivatePortLabel.all(in: record.labels) + record.privatePortsOfContainer
    guard !labels.isEmpty else { return nil }
    rules = [false, true].enumerated().compactMap { number, admitsContainers in
      let ports = labels.filter { $0.admitsContainers == admitsContainers }.map { ValueMatch.ports($0.ports) }
      guard !ports.isEmpty else { return nil }
      let admitted = neighbours.filter { admitsContainers || $0.sharesNetwork(with: record) }.map(\.address)
      let source = [
        AttributeTest(.namespace, any: [.present], none: [.exact(Array(rootNamespace.utf8))]),
        AttributeTest(
          .sourceAddress, any: [], none: Set(admitted).sorted().compactMap { AddressBlock($0).map(ValueMatch.block) }),
      ]
      return AuthorizationRule(
        sources: [source], operations: [[AttributeTest(.destinationPort, any: ports)]], conditions: [],
        origin: .init(namespace: record.namespace, policy: "private-until-allowed", rule: number))
    }
  }

  func closed(in access: AccessPolicies) -> AccessPolicies {
    guard access.requests.allow == nil, access.requests.allowAtServices.isEmpty else { return access }
    var result = access
    result.requests.deny = AuthorizationRules((access.requests.deny?.rules ?? []) + rules)
    result.connections.deny = AuthorizationRules((access.connections.deny?.rules ?? []) + rules)
    return result
  }
}

extension WorkloadRecord {
  /// Whether the two workloads share a container network. A workload on the host itself is in all of them.
  fileprivate func sharesNetwork(with other: WorkloadRecord) -> Bool {
    containerNetworks?.contains { own in other.containerNetworks?.contains { $0.contains(own.address) } == true } ?? true
  }
}
