import Networking
import Primitives

/// Captures all traffic of a network namespace: a private network, or a container's.
public struct NamespaceRules: Equatable, Sendable {
  private typealias Port = PrivateNetwork.Port

  /// What is redirected, to a port for IPv4 and one for IPv6.
  private static let redirections: [(transport: String, match: String, ports: [UInt16])] = [
    ("udp", "udp dport 53", Port.names), ("tcp", "tcp dport 53", Port.longNames), ("tcp", Rule.newConnection, Port.calls),
  ]
  private static let families: [(name: String, nfproto: String, loopback: String)] = [
    ("ip", "ipv4", "127.0.0.1"), ("ip6", "ipv6", "::1"),
  ]

  private let exclusions: Exclusions
  private let inbound: InboundScope?
  /// Whether the rules are for a container, whose tables the kernel removes when the loading process exits.
  private let isOfContainer: Bool
  /// The container that receives non-TCP traffic for each virtual address, as it did by service name before the mesh.
  public var datagramTargets: [IPAddress: IPAddress] = [:]

  /// Creates the rules for a private network.
  public init() {
    exclusions = .none
    inbound = nil
    isOfContainer = false
  }

  /// Creates the rules for a container.
  ///
  /// - Parameter ports: the inbound ports to capture; nil for every port at which something listens.
  public init(ofContainerWith ports: [UInt16]?, _ exclusions: Exclusions) {
    self.exclusions = exclusions
    inbound =
      if let ports { InboundScope(ports: ports, exclusions) } else { InboundScope(listenersOf: nil, at: .all, exclusions) }
    isOfContainer = true
  }

  public var capturesInbound: Bool { inbound != nil }

  public var ruleset: Ruleset {
    let redirects = Self.redirections.map { _, match, ports in
      zip(Self.families, ports).map { "meta nfproto \($0.nfproto) \(match) redirect to :\($1)" }
    }
    var outbound = HoldRules.refusals + [RedirectProbe.rule, "meta mark \(PrivateNetwork.mark) accept"]
    let (udpQueries, tcpQueries, calls) = (redirects[0], redirects[1], redirects[2])
    // DNS queries are redirected before the exemptions for loopback and local addresses, and other calls after them.
    outbound += Rule.acceptOutbound(exclusions) + datagrams + udpQueries + tcpQueries
    // Exempt local destinations only in containers, because in a private network every address is local.
    let ownCalls = isOfContainer ? ["fib daddr type local accept"] : []
    outbound +=
      Rule.acceptLoopback + ownCalls + (isOfContainer ? [HoldRules.acceptDirect, Self.otherDatagrams] : []) + calls
    let inbound = InboundRules([inbound].compactMap(\.self), v4: Port.inbound[0], v6: Port.inbound[1])
    var chains = [Chain("outbound", .redirect, outbound), inbound.prerouting()]
    if isOfContainer {
      let replies = inbound.output + Rule.markReplies(to: PrivateNetwork.mark) + [HoldRules.untagDirect]
      chains += firewallView + [Chain("replies", .reroute, replies + ["\(Self.isTranslated) goto as_redirected"])]
      chains.append(Chain("datagram_zones", .beforeConntrack, datagramZones))
    }
    // Only containers need conntrack zones for DNS, since they may have sent queries before being attached.
    let hold = HoldRules(
      groups: [.init(selector: nil, queue: Port.calls[0], exclusions: exclusions, exemptions: ownCalls)],
      separatesQueries: isOfContainer, holdsVirtualAddresses: isOfContainer)
    return Ruleset(table: PacketTable(name: "mesh", isOwned: isOfContainer, chains: chains), inbound: inbound, hold: hold)
  }

  /// An unowned table, so that a virtual address cached by a program still reaches its service without a node, and after
  /// `detach`.
  public var lastingTable: String {
    let chains = [
      Chain("outbound", .withoutRedirect, byTarget("dnat ip to") { "\($0)" }),
      // Masquerade, because a container on several networks sends from its address on the first one.
      Chain("source", .masquerade, ["ct original ip daddr \(Self.virtualV4) ip daddr != 127.0.0.0/8 masquerade"]),
    ]
    return PacketTable(name: "mesh_services", isOwned: false, chains: chains).replacement
  }

  private static let virtualV4: AddressBlock = AddressBlock.virtual[0]
  private static let isTranslated: String = "ct state new ct status dnat"

  /// Drop other non-TCP packets to virtual addresses, so that no conntrack entry prevents NAT for later ones.
  private static let otherDatagrams: String = "ip daddr \(virtualV4) meta l4proto != tcp drop"

  /// The DNAT rules for non-TCP traffic, including DNS queries to a name server that is itself a service.
  private var datagrams: [String] { byTarget("meta l4proto != tcp dnat ip to") { "\($0)" } }

  /// Gives each target its own conntrack zone. Otherwise active flows would keep their NAT to the previous target.
  private var datagramZones: [String] {
    byTarget("meta l4proto != tcp ct original zone set") { "\(0x8000 | FNV1a.hash($0.bytes) & 0x7FFF)" }
  }

  /// A rule that completes `statement` with a map from each IPv4 virtual address to the `value` of its target; none if the map
  /// would be empty.
  private func byTarget(_ statement: String, _ value: (_ target: IPAddress) -> String) -> [String] {
    let entries = datagramTargets.filter { !$0.key.isV6 && !$0.value.isV6 }.map { "\($0.key) : \(value($0.value))" }.sorted()
    return entries.isEmpty ? [] : ["\(statement) ip daddr map { \(entries.joined(separator: ", ")) }"]
  }

  /// Lets the container's own firewall see a redirected SYN with its original destination. Otherwise a VPN kill switch would drop
  /// it, as it does not allow 127.0.0.1 on the original interface. Traffic to virtual addresses uses `lo` anyway.
  private var firewallView: [Chain] {
    var asSent = AddressBlock.virtual.map { "ct original \($0.family) daddr \($0) accept" }
    var asRedirected: [String] = []
    for (transport, _, ports) in Self.redirections {
      for (family, port) in zip(Self.families, ports) {
        let name = family.name
        let isOurs = "meta l4proto \(transport) ct reply \(name) saddr \(family.loopback) ct reply proto-src \(port)"
        asSent.append("\(isOurs) \(name) daddr set ct original \(name) daddr \(transport) dport set ct original proto-dst")
        asRedirected.append("\(isOurs) \(name) daddr set \(family.loopback) \(transport) dport set \(port)")
      }
    }
    return [
      Chain("as_sent", nil, asSent), Chain("as_redirected", nil, asRedirected),
      Chain("firewall_view", .afterRedirect, ["\(Self.isTranslated) goto as_sent"]),
    ]
  }
}
