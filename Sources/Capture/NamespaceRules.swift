import Transport

extension PacketTable {
  /// Captures all traffic of a network namespace: a private network, or a container's.
  public static func namespace(inboundPorts: [UInt16], _ exclusions: Exclusions, isOwned: Bool) -> PacketTable {
    typealias Port = PrivateNetwork.Port
    func redirect(_ match: String, to ports: [UInt16]) -> [String] {
      zip(["ipv4", "ipv6"], ports).map { "meta nfproto \($0) \(match) redirect to :\($1)" }
    }
    var outbound = ["meta mark \(PrivateNetwork.mark) accept"] + Rule.acceptOutbound(exclusions)
    outbound += redirect("udp dport 53", to: Port.names) + redirect("tcp dport 53", to: Port.longNames)
    outbound += Rule.acceptLoopback + redirect(Rule.newConnection, to: Port.calls)
    let inbound = Rule.inbound(to: inboundPorts, exclusions, Rule.tproxy(v4: Port.inbound[0], v6: Port.inbound[1]))
    return PacketTable(
      name: "mesh", isOwned: isOwned, chains: [Chain("outbound", .redirect, outbound), Chain("inbound", .prerouting, inbound)])
  }
}
