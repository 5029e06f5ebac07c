/// Tracks the DNS queries of each workload in a conntrack zone of its own.
///
/// NAT rules see only the first packet of a conntrack entry, and the entry of a query outlives its socket. In one zone, a query from a
/// port that another program has just used would go where that program's went: past the node, or to another workload's port.
struct QueryZones {
  /// The process groups. The first matching group applies.
  let groups: [HoldRules.Group]

  private static let chainName: String = "query_zones"

  /// The rules that send DNS queries to the zone chain. They must run before conntrack.
  var entry: [String] { groups.isEmpty ? [] : ["udp dport 53 goto \(Self.chainName)"] }

  /// Responses stay in the default zone: their source is the workload's own port.
  var chain: Chain { Chain(Self.chainName, nil, groups.map { "\($0.match) ct original zone set \($0.queue) accept" }) }
}
