import Networking
import Primitives

/// Lets the SYNs of captured calls wait in a `SYNQueue` before they are redirected, so that `connect` fails where the server is not there.
///
/// No access control depends on these rules: a SYN that skips its queue is redirected like any other.
struct HoldRules: Sendable {
  /// The processes that share a queue.
  struct Group: Sendable {
    /// Nil selects the whole network namespace.
    let selector: ProcessSelector?
    let queue: UInt16
    let exclusions: Exclusions
    /// Further destinations that are not redirected.
    var listeners: [SocketAddress] = []
    /// Rules that accept further calls which are not redirected.
    var exemptions: [String] = []

    var chain: String { "hold_\(queue)" }
    var match: String { selector?.match ?? "meta mark != \(PrivateNetwork.mark)" }
  }

  /// The process groups. The first matching group applies.
  let groups: [Group]
  /// Whether the groups get `QueryZones`. Those share this hook: each hook costs every packet of the host.
  let separatesQueries: Bool
  /// Also hold SYNs to virtual addresses. Set in containers, where scripts wait for a service by connecting to its name.
  var holdsVirtualAddresses: Bool = false

  /// The reject rules at the start of the NAT chain. Replies sent from there share the SYN's conntrack entry, so stateful
  /// firewalls accept them.
  static let refusals = [
    "meta mark \(SYNQueue.Verdict.reset.rawValue) \(Rule.newConnection) \(Rule.reset)",
    "meta mark \(SYNQueue.Verdict.unreachable.rawValue) reject with icmpx host-unreachable",
  ]

  /// The packet priority that flags a SYN as bypassing the proxy, until the last hook. The mark cannot carry the flag, as
  /// split-tunnel VPNs route by it and overwrite it, so the socket's mark is restored at once.
  private static let directPriority: String = "6d65:7304"
  private static let tagDirect: String =
    "meta mark \(SYNQueue.Verdict.direct.rawValue) meta priority set \(directPriority) meta mark set socket mark accept"
  static let acceptDirect: String = "meta priority \(directPriority) accept"
  static let untagDirect: String = "meta priority \(directPriority) meta priority set none"

  /// The chains without their queue rules, which `Nftables` appends in the syntax that the kernel supports.
  ///
  /// The hooked chain sends each SYN that may be held to `hold`, which selects the group. A group's chain accepts the calls
  /// that are not redirected, so that only the others reach its queue rule.
  func chains(in family: PacketTable.Family) -> [Chain] {
    let unheldDestinations =
      [family == .ip6 ? "::1" : "127.0.0.0/8"]
      + AddressBlock.virtual.filter { $0.family == family.rawValue && !holdsVirtualAddresses }.map { "\($0)" }
    // Skip SYNs that already have a verdict: during a reload they traverse both the old and new process's tables.
    let decided = "\(SYNQueue.Verdict.accept.rawValue)-\(SYNQueue.Verdict.direct.rawValue)"
    // An untracked SYN is an inbound one that is being reinjected.
    let isHeld =
      "\(Rule.newConnection) \(family) daddr != { \(unheldDestinations.joined(separator: ", ")) } "
      + "meta mark != \(decided) meta priority != \(Self.directPriority) ct state != untracked"
    let selection = groups.map { "\($0.match) goto \($0.chain)" }
    let groupChains = groups.map { group in
      let listeners = group.listeners.filter { $0.ip?.isV6 == (family == .ip6) }.compactMap(Rule.match(listener:))
      return Chain(
        group.chain, nil,
        (listeners + ["tcp dport 53"]).map { "\($0) accept" } + group.exemptions
          + Rule.acceptOutbound(group.exclusions, in: family))
    }
    let zones = QueryZones(groups: separatesQueries ? groups : [])
    let rules = [Rule.acceptOpenConnections] + zones.entry + [Self.tagDirect, "\(isHeld) goto hold"]
    let hooked = Chain("untranslated", .beforeConntrack, groups.isEmpty ? [] : rules)
    return groupChains + [Chain("hold", nil, selection), zones.chain, hooked]
  }
}
