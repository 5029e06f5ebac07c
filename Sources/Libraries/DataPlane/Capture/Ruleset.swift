import Networking
import Primitives

/// The nftables tables that redirect traffic to a node.
public struct Ruleset: Sendable {
  let table: PacketTable
  let inbound: InboundRules
  let hold: HoldRules

  /// The nftables commands that replace all these tables.
  ///
  /// - Parameter reinjects: whether SYNs that TPROXY has missed are reinjected. False for a kernel without `dup`.
  func replacement(reinjects: Bool) -> String {
    let others = PacketTable.Family.single.map {
      PacketTable(
        family: $0, name: table.name, isOwned: table.isOwned,
        chains: hold.chains(in: $0) + [inbound.missed(in: $0, reinjects: reinjects)])
    }
    return ([table] + others).map(\.replacement).joined()
  }
}

/// A table in the language of nft(8).
struct PacketTable: Hashable, Sendable {
  enum Family: String {
    case inet, ip, ip6, bridge

    static let single: [Family] = [.ip, .ip6]
  }

  var family = Family.inet
  let name: String
  /// Whether only the netlink socket that loads the table can change it. Closing that socket then removes the table.
  let isOwned: Bool
  let chains: [Chain]
  /// The declarations of the table's sets, whose elements survive a replacement of the table.
  var sets = ""

  /// Creates the table, or appends to its chains.
  var definition: String { "table \(family) \(name) {\n\(flags)\(sets)\(chains.map(\.definition).joined())}\n" }

  /// The commands that replace the table's rules. The chains stay hooked, so a packet always meets either the old rules or the new ones.
  var replacement: String { "\(declaration)flush table \(family) \(name)\n\(definition)" }

  var removal: String { "\(declaration)delete table \(family) \(name)\n" }

  /// Declares the table, so that later commands succeed even if it did not exist.
  private var declaration: String { "table \(family) \(name) {\n\(flags)}\n" }

  private var flags: String { isOwned ? "  flags owner;\n" : "" }
}

struct Chain: Hashable {
  enum Hook: String {
    /// Ahead of Docker's and iptables' NAT at -100: the first translation decides.
    case redirect = "nat hook output priority -110"
    case withoutRedirect = "nat hook output priority -105"
    /// A packet whose mark changes here is routed anew.
    case beforeConntrack = "route hook output priority raw"
    /// Ahead of Docker's masquerading.
    case beforeMasquerade = "nat hook postrouting priority 90"
    case masquerade = "nat hook postrouting priority srcnat"
    /// Between NAT and the firewall.
    case afterRedirect = "filter hook output priority -90"
    /// After the firewall, whose own marks must not take the place of ours.
    case reroute = "route hook output priority 2147483645"
    case output = "filter hook output priority filter"
    case prerouting = "filter hook prerouting priority mangle"
    case bridgePorts = "filter hook postrouting priority filter"
    case input = "filter hook input priority filter"
    /// Runs after the firewall, so that packets which it drops get no reset.
    case refusals = "filter hook input priority 2147483644"
    /// After the host's firewall and NAT. Only the confirmation of the conntrack entry follows, at the highest priority.
    case afterFirewall = "filter hook input priority 2147483645"
    case beforeDelivery = "filter hook input priority 2147483646"
  }

  let definition: String

  /// A chain without rules is left out, as each hook costs every packet of the host.
  init(_ name: String, _ hook: Hook? = nil, _ rules: [String]) {
    let lines = (hook.map { ["type \($0.rawValue); policy accept;"] } ?? []) + rules
    definition = rules.isEmpty ? "" : "  chain \(name) {\n\(lines.map { "    \($0)\n" }.joined())  }\n"
  }

  /// Applies `first` to every packet, and `rules` only to packets that fit one of `matches`. Other packets skip `rules` at once.
  init(_ name: String, _ hook: Hook, _ first: [String] = [], only matches: [String], _ rules: [String]) {
    let entries = rules.isEmpty ? [] : matches.map { "\($0) goto \(name)_rules" }
    definition = Chain("\(name)_rules", nil, rules).definition + Chain(name, hook, first + entries).definition
  }
}

/// Rules that the host and other network namespaces have in common.
enum Rule {
  static let acceptLoopback = ["ip daddr 127.0.0.0/8 accept", "ip6 daddr ::1 accept"]
  static let dns = "meta l4proto { tcp, udp } th dport 53"
  /// Matches SYNs rather than `ct state new`: freshly enabled conntrack also reports established connections as new.
  static let newConnection = "tcp flags & (syn | ack) == syn"
  static let acceptOpenConnections: String = "tcp flags & (syn | ack) != syn accept"
  static let reset = "reject with tcp reset"

  static func acceptOutbound(_ exclusions: Exclusions, in family: PacketTable.Family = .inet) -> [String] {
    exclusions.outbound.compactMap { exclusion in
      switch exclusion {
      case .port(let port): "meta l4proto { tcp, udp } th dport \(port) accept"
      case .addresses(let block):
        family == .inet || block.family == family.rawValue ? "\(block.family) daddr \(block) accept" : nil
      }
    }
  }

  /// An application's replies to a transparent connection are addressed to another host: a mark routes them to the node.
  static func markReplies(to socketMark: UInt32) -> [String] {
    let mark = TransparentProxy.mark
    return ["meta mark \(socketMark) ct mark set \(mark)", "ct mark \(mark) ct direction reply meta mark set \(mark)"]
  }

  /// Matches connections to a listener of this host; nil for a Unix socket.
  static func match(listener: SocketAddress) -> String? {
    guard let address = listener.ip, let port = listener.port else { return nil }
    let family = address.isV6 ? "ip6" : "ip"
    let destination = address.isUnspecified ? "fib daddr type local" : "\(family) daddr \(address)"
    return "\(destination) tcp dport \(port)"
  }

  static func set(_ ports: [UInt16]) -> String { "{ \(ports.map(String.init).joined(separator: ", ")) }" }
  static func set(_ ports: PortSet) -> String {
    "{ \(ports.ranges.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }.joined(separator: ", ")) }"
  }
}

extension AddressBlock {
  var isV6: Bool { address.count == 16 }
  var family: String { isV6 ? "ip6" : "ip" }
}
