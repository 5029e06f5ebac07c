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
  /// The tables of a container are owned, and so go with the process that has loaded them.
  private let isOfContainer: Bool
  /// By virtual address, the container that gets what is not TCP: the service's name has led there without the mesh.
  public var datagramTargets: [IPAddress: IPAddress] = [:]

  /// Of a private network.
  public init() {
    exclusions = .none
    inbound = nil
    isOfContainer = false
  }

  /// - Parameter ports: nil for every port at which something listens.
  public init(ofContainerWith ports: [UInt16]?, _ exclusions: Exclusions) {
    self.exclusions = exclusions
    inbound = if let ports { InboundScope(ports: ports, exclusions) } else { InboundScope(listenersOf: nil, exclusions) }
    isOfContainer = true
  }

  public var capturesInbound: Bool { inbound != nil }

  public var ruleset: Ruleset {
    let redirects = Self.redirections.map { _, match, ports in
      zip(Self.families, ports).map { "meta nfproto \($0.nfproto) \(match) redirect to :\($1)" }
    }
    var outbound = HoldRules.refusals + [RedirectProbe.rule, "meta mark \(PrivateNetwork.mark) accept"]
    outbound += Rule.acceptOutbound(exclusions) + datagrams + redirects[0] + redirects[1]
    // In a private network every address is local.
    let ownCalls = isOfContainer ? ["fib daddr type local accept"] : []
    outbound +=
      Rule.acceptLoopback + ownCalls + (isOfContainer ? [HoldRules.acceptDirect, Self.otherDatagrams] : []) + redirects[2]
    let inbound = InboundRules([inbound].compactMap(\.self), v4: Port.inbound[0], v6: Port.inbound[1])
    var chains = [Chain("outbound", .redirect, outbound), inbound.prerouting()]
    if isOfContainer {
      let replies = inbound.output + Rule.markReplies(to: PrivateNetwork.mark) + [HoldRules.untagDirect]
      chains += firewallView + [Chain("replies", .reroute, replies + ["\(Self.isTranslated) goto as_redirected"])]
      chains.append(Chain("datagram_zones", .beforeConntrack, datagramZones))
    }
    // A container may have sent queries before it was attached; a private network has not.
    let hold = HoldRules(
      groups: [.init(selector: nil, queue: Port.calls[0], exclusions: exclusions, exemptions: ownCalls)],
      separatesQueries: isOfContainer, holdsVirtualAddresses: isOfContainer)
    return Ruleset(table: PacketTable(name: "mesh", isOwned: isOfContainer, chains: chains), inbound: inbound, hold: hold)
  }

  /// Has no owner, so that a virtual address that a program remembers leads to its service without a node, and after `detach`.
  public var lastingTable: String {
    let chains = [
      Chain("outbound", .withoutRedirect, byTarget("dnat ip to") { "\($0)" }),
      // A container in several networks has sent from the address of its first.
      Chain("source", .masquerade, ["ct original ip daddr \(Self.virtualV4) ip daddr != 127.0.0.0/8 masquerade"]),
    ]
    return PacketTable(name: "mesh_services", isOwned: false, chains: chains).replacement
  }

  private static let virtualV4: AddressBlock = AddressBlock.virtual[0]
  private static let isTranslated: String = "ct state new ct status dnat"

  /// A datagram that is dropped leaves no conntrack entry, which would keep its successors from being translated.
  private static let otherDatagrams: String = "ip daddr \(virtualV4) meta l4proto != tcp drop"

  /// Also the queries for a name server that is a service.
  private var datagrams: [String] { byTarget("meta l4proto != tcp dnat ip to") { "\($0)" } }

  /// A conntrack entry keeps its translation while datagrams flow. With a zone for each target, a new one gets new entries.
  private var datagramZones: [String] {
    byTarget("meta l4proto != tcp ct original zone set") { "\(0x8000 | FNV1a.hash($0.bytes) & 0x7FFF)" }
  }

  private func byTarget(_ statement: String, _ value: (_ target: IPAddress) -> String) -> [String] {
    let entries = datagramTargets.filter { !$0.key.isV6 && !$0.value.isV6 }.map { "\($0.key) : \(value($0.value))" }.sorted()
    return entries.isEmpty ? [] : ["\(statement) ip daddr map { \(entries.joined(separator: ", ")) }"]
  }

  /// Shows a container's own firewall the first packet of a redirected call as it was sent. A kill switch would drop it otherwise: it
  /// allows neither 127.0.0.1 on the original interface nor, rightly, every destination. Calls to virtual addresses go by `lo` anyway.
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
