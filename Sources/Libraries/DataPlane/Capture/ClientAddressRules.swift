import Networking

/// The nftables rules for connections that the node opens to applications on behalf of their clients.
enum ClientAddressRules {
  private static let mark: UInt32 = TransparentProxy.mark
  private static let standIns: [(family: String, address: IPAddress)] = [
    ("ip", TransparentProxy.standIn(isV6: false)), ("ip6", TransparentProxy.standIn(isV6: true)),
  ]

  /// A container engine would masquerade a connection from a container's address. Only an earlier NAT prevents that.
  static let sources: [String] = standIns.flatMap { family, address in
    [
      "oif \"lo\" meta mark \(mark) snat \(family) to \(family) saddr",
      "oif \"lo\" meta mark \(TransparentProxy.standInMark) snat \(family) to \(address)",
    ]
  }

  /// Since 28.2, Docker's raw table drops packets for a container that come by loopback. So replies pass that table with the stand-in
  /// address as their destination, and `restoredReplies` puts the real one back.
  static let replies: [String] =
    Rule.markReplies(to: mark)
    + standIns.map { "meta mark \(mark) ct direction reply meta oifkind \"bridge\" \($0.family) daddr set \($0.address)" }

  static let restoredReplies: [String] = standIns.map { family, address in
    "meta mark \(mark) \(family) daddr \(address) \(family) daddr set ct original \(family) saddr"
  }
}
