import Primitives
import SnapshotModel

/// Denies mesh traffic to ports that `attach` found unreachable from other hosts, unless a policy allows it.
///
/// These callers are exempt:
/// - Callers without a mesh identity, because they have already passed the host's firewall.
/// - Programs on the same host and containers on a shared network, because they could reach the ports before.
/// - Callers from the root namespace, such as the default gateway, because a gateway calls only what an operator has routed.
/// - The workload's replicas, at the ports that `attach` could not try.
struct PrivatePorts {
  /// A workload of the host that calls a restricted port directly comes from here.
  private static let loopback: [String] = ["127.0.0.1", "::1"]

  private let rules: [AuthorizationRule]

  /// - Parameter neighbours: the workloads of the same node.
  init?(of record: WorkloadRecord, among neighbours: [WorkloadRecord], rootNamespace: String) {
    let labels = PrivatePortLabel.all(in: record.labels) + record.privatePortsOfContainer
    guard !labels.isEmpty else { return nil }
    let kinds: [(containers: Bool, replicas: Bool)] = [(false, false), (true, false), (false, true), (true, true)]
    rules = kinds.enumerated().compactMap { number, admits in
      let ports = labels.filter { ($0.admitsContainers, $0.admitsReplicas) == admits }.map { ValueMatch.ports($0.ports) }
      guard !ports.isEmpty else { return nil }
      let admitted =
        neighbours.filter { admits.containers || $0.sharesNetwork(with: record) }.map(\.address) + [record.address]
        + Self.loopback
      var source = [
        AttributeTest(.namespace, any: [.present], none: [.exact(Array(rootNamespace.utf8))]),
        AttributeTest(
          .sourceAddress, any: [], none: Set(admitted).sorted().compactMap { AddressBlock($0).map(ValueMatch.block) }),
      ]
      if admits.replicas {
        source.append(
          AttributeTest(.serviceAccount, any: [], none: [.exact(Array("\(record.namespace)/\(record.serviceAccount)".utf8))]))
      }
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
