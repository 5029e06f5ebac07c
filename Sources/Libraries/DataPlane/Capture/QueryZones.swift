/// Tracks the DNS queries of each workload in a separate conntrack zone.
///
/// NAT rules see only the first packet of a conntrack entry, and a query's entry outlives its socket. In a shared zone, a query
/// from a source port that another program has just used would match that program's entry. The query would then bypass the
/// node, or arrive at another workload's DNS port.
struct QueryZones {
  /// The process groups. The first matching group applies.
  let groups: [HoldRules.Group]

  private static let chainName: String = "query_zones"

  /// The rules that send DNS queries to the zone chain. They must run before conntrack.
  var entry: [String] { groups.isEmpty ? [] : ["udp dport 53 goto \(Self.chainName)"] }

  /// Responses stay in the default zone: their source is the workload's own port.
  var chain: Chain { Chain(Self.chainName, nil, groups.map { "\($0.match) ct original zone set \($0.queue) accept" }) }
}
