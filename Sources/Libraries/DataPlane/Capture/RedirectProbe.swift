import CLinux
import Glibc
import Networking

/// Finds out whether a firewall blocks captured calls, by making a real connection that is redirected to loopback.
///
/// The output hook sees a redirected packet with a loopback destination, but with the interface of the packet's original route.
/// So the packet matches neither a firewall rule that allows the original destination nor the usual rule that allows `lo`.
public struct RedirectProbe: Sendable {
  /// Probes documentation addresses (RFC 5737, RFC 3849); no packet leaves the host. There are two, in case one is on an
  /// interface with its own rules. Without a default route, it tries a virtual address, then loopback.
  public static let ofHost = RedirectProbe(
    choices: [["203.0.113.254", "198.51.100.254", "2001:db8:ffff::fffe"], ["240.240.255.254"], ["127.0.0.254"]].map {
      $0.compactMap { IPAddress($0) }
    })
  /// Probes only through `lo`, because for other traffic a container's firewall sees the original destination.
  public static let ofContainer = RedirectProbe(choices: [[.v4(0x7F00_00FE)]])

  private static let mark: UInt32 = 0x6D65_7310
  /// The NAT rule that redirects the probe to loopback, keeping its port.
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

  /// Runs the probe before capture is set up, with its own redirect rule, in the calling thread's network namespace.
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

  /// Describes the firewall problem indicated by these blocked addresses.
  public static func finding(about blocked: [IPAddress], in place: String) -> String {
    "a firewall of \(place) stops connections that are redirected to \(blocked.map(\.description).joined(separator: " and ")), "
      + "so captured calls and DNS queries fail"
  }

  public static func remedy(for blocked: [IPAddress]) -> String {
    "let it accept outgoing connections to that address, which a rule for the interface lo does not: "
      + "\(blocked.map { "ufw allow out to \($0)" }.joined(separator: "; ")); with firewalld, set StrictForwardPorts=no"
  }
}
