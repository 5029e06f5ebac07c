/// The compiled state that a change has invalidated. VirtualService changes are tracked separately.
struct Invalidation {
  /// Hosts whose destinations may have changed. Nil means all hosts.
  var hosts: Set<String>? = []
  /// For each client whose Sidecar changed, the hosts that became visible or hidden.
  var hostsByClient: [ClientScope: Set<String>] = [:]
  /// The invalidated hosts whose names, ports or visibility may have changed, with their current and former ports.
  var renamed: [String: Set<UInt16>] = [:]
  /// Whether this node's workloads have changed, which may shift the indices of its gateways.
  var workloads = false
  /// Whether the gateways' listeners or the set of gateway workloads have changed.
  var gateways = false
  /// Whether the Gateway API's routes may compile to other rules although they have not changed.
  var routeRules = false

  static let all = Invalidation(hosts: nil, gateways: true, routeRules: true)
  static let nothing = Invalidation()

  var isNothing: Bool { hosts?.isEmpty == true && hostsByClient.isEmpty && !workloads && !gateways }

  mutating func add(hosts more: Set<String>) { hosts?.formUnion(more) }
}
