import Networking

extension Ruleset {
  /// Captures all traffic of a network namespace: a private network, or a container's.
  public static func namespace(inboundPorts: [UInt16], _ exclusions: Exclusions, isOwned: Bool) -> Ruleset {
    typealias Port = PrivateNetwork.Port
    func redirect(_ match: String, to ports: [UInt16]) -> [String] {
      zip(["ipv4", "ipv6"], ports).map { "meta nfproto \($0) \(match) redirect to :\($1)" }
    }
    var outbound = HoldRules.refusals + ["meta mark \(PrivateNetwork.mark) accept"] + Rule.acceptOutbound(exclusions)
    outbound += redirect("udp dport 53", to: Port.names) + redirect("tcp dport 53", to: Port.longNames)
    // In a private network, whose table nobody owns, every address is local.
    let ownCalls = isOwned ? ["fib daddr type local accept"] : []
    outbound += Rule.acceptLoopback + ownCalls + redirect(Rule.newConnection, to: Port.calls)
    let inbound = InboundRules([.init(numbers: inboundPorts, exclusions: exclusions)], v4: Port.inbound[0], v6: Port.inbound[1])
    let replies = inbound.output + (isOwned ? Rule.markReplies(to: PrivateNetwork.mark) : [])
    let chains = [Chain("outbound", .redirect, outbound), inbound.prerouting, Chain("replies", .reroute, replies)]
    // A container may have sent queries before it was attached; a private network has not.
    let hold = HoldRules(
      groups: [.init(selector: nil, queue: Port.calls[0], exclusions: exclusions, exemptions: ownCalls)],
      separatesQueries: isOwned, holdsVirtualAddresses: isOwned)
    return Ruleset(table: PacketTable(name: "mesh", isOwned: isOwned, chains: chains), inbound: inbound, hold: hold)
  }
}
