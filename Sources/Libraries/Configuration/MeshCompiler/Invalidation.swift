/// What a change of anything but VirtualServices may have altered.
struct Invalidation {
  /// Hosts that may lead elsewhere than before; nil: any.
  var hosts: Set<String>? = []
  /// The same for clients whose Sidecar is another one: hosts that they see now and did not, or the other way round.
  var hostsByClient: [ClientScope: Set<String>] = [:]
  /// Those of `hosts` whose names, ports or clients may differ, each with all ports that it has or had.
  var renamed: [String: Set<UInt16>] = [:]
  /// Whether this node has other workloads, among which its gateways may stand elsewhere.
  var workloads = false
  /// Whether gateways have other listeners, or other workloads are gateways.
  var gateways = false

  static let all = Invalidation(hosts: nil, gateways: true)
  static let nothing = Invalidation()

  var isNothing: Bool { hosts?.isEmpty == true && hostsByClient.isEmpty && !workloads && !gateways }

  mutating func add(hosts more: Set<String>) { hosts?.formUnion(more) }
}
