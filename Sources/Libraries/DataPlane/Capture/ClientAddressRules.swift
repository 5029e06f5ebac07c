import Networking

/// The host's rules for the connections that the node makes to applications in the place of their clients.
enum ClientAddressRules {
  private static let mark: UInt32 = TransparentProxy.mark
  private static let standIns: [(family: String, address: IPAddress)] = [
    ("ip", TransparentProxy.standIn(isV6: false)), ("ip6", TransparentProxy.standIn(isV6: true)),
  ]

  /// An engine would masquerade a connection from a container's address. Only a translation ends the search for one.
  static let sources: [String] = standIns.flatMap { family, address in
    [
      "oif \"lo\" meta mark \(mark) snat \(family) to \(family) saddr",
      "oif \"lo\" meta mark \(TransparentProxy.standInMark) snat \(family) to \(address)",
    ]
  }

  /// Since 28.2, Docker's raw table drops packets for a container that come by loopback. So replies pass it under another address.
  static let replies: [String] =
    Rule.markReplies(to: mark)
    + standIns.map { "meta mark \(mark) ct direction reply meta oifkind \"bridge\" \($0.family) daddr set \($0.address)" }

  static let restoredReplies: [String] = standIns.map { family, address in
    "meta mark \(mark) \(family) daddr \(address) \(family) daddr set ct original \(family) saddr"
  }
}
