import CLinux
import Glibc
import Networking

/// Makes a real connection that is redirected to loopback, to find out whether a firewall stops captured calls.
///
/// The output hook sees such a packet with a loopback destination, but with the interface of its original route: neither the rule that
/// allows the original destination nor the usual one for `lo` matches it.
public struct RedirectProbe: Sendable {
  /// Addresses for documentation (RFC 5737, RFC 3849), to which no packet goes. Two, since a lab may have one of them on an interface
  /// with rules of its own. Without a default route, a virtual address is tried, or else loopback.
  public static let ofHost: RedirectProbe = .init(
    choices: [["203.0.113.254", "198.51.100.254", "2001:db8:ffff::fffe"], ["240.240.255.254"], ["127.0.0.254"]].map {
      $0.compactMap { IPAddress($0) }
    })
  /// A container's firewall sees the destinations of calls as they were sent, so only that by way of `lo` is tried.
  public static let ofContainer: RedirectProbe = .init(choices: [[.v4(0x7F00_00FE)]])

  private static let mark: UInt32 = 0x6D65_7310
  /// For a NAT chain, which keeps the port.
  static let rule: String = "meta mark \(mark) meta l4proto tcp redirect"

  /// For each family, the first list that has a destination with a route is tried.
  private let choices: [[IPAddress]]

  /// The loopback addresses at which captured calls do not arrive, in a network whose rules of capture are loaded.
  public func blockedAddresses() -> [IPAddress] {
    [IPAddress.loopback, .v6(high: 0, low: 1)].filter { loopback in
      let routed = choices.lazy.map { destinations in
        destinations.filter { $0.isV6 == loopback.isV6 && (try? Socket.datagrams(to: .ip($0, port: 1))) != nil }
      }
      return routed.first { !$0.isEmpty }?.allSatisfy { Self.isBlocked($0, redirectedTo: loopback) } == true
    }
  }

  /// The same with a rule of its own, in the calling thread's network.
  public func blockedAddressesBeforeCapture() throws(CaptureError) -> [IPAddress] {
    let nftables = try Nftables()
    let table = PacketTable(name: "mesh_probe_\(getpid())", isOwned: true, chains: [Chain("probe", .redirect, [Self.rule])])
    try nftables.run(table.replacement)
    return withExtendedLifetime(nftables) { blockedAddresses() }
  }

  private static func isBlocked(_ destination: IPAddress, redirectedTo loopback: IPAddress) -> Bool {
    guard let listener = try? Listener(on: .ip(loopback, port: 0)), let port = listener.address.port else { return false }
    let failure = ConnectionAttempt(.ip(destination, port: port), mark: mark).finish(by: .now + CaptureLimits.probeTimeout)
    _ = consume listener
    return failure.map { ![EMFILE, ENFILE].contains($0.code) } == true
  }

  /// What is wrong where these addresses are blocked.
  public static func finding(about blocked: [IPAddress], in place: String) -> String {
    "a firewall of \(place) stops connections that are redirected to \(blocked.map(\.description).joined(separator: " and ")), "
      + "so captured calls and DNS queries fail"
  }

  public static func remedy(for blocked: [IPAddress]) -> String {
    "let it accept outgoing connections to that address, which a rule for the interface lo does not: "
      + "\(blocked.map { "ufw allow out to \($0)" }.joined(separator: "; ")); with firewalld, set StrictForwardPorts=no"
  }
}
