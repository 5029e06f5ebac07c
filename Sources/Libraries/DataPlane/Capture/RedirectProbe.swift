import Glibc
import Networking

/// Tries whether the host's firewall lets a redirected connection reach loopback.
///
/// The output hook sees such a packet with a loopback destination, but with the interface of its original route: neither the rule that
/// allows the original destination nor the usual one for `lo` matches it.
public enum RedirectProbe {
  /// For documentation (RFC 5737, RFC 3849). No packet goes there.
  private static let destinations = ["203.0.113.254", "2001:db8:ffff::fffe"].compactMap { IPAddress($0) }

  /// The loopback addresses at which captured calls do not arrive. A family without a default route is not tried.
  public static func blockedAddresses() throws(CaptureError) -> [IPAddress] {
    let nftables = try Nftables()
    var blocked: [IPAddress] = []
    for destination in destinations {
      let loopback = destination.isV6 ? IPAddress.v6(high: 0, low: 1) : .loopback
      guard (try? Socket.datagrams(to: .ip(destination, port: 1))) != nil,
        let listener = try? Listener(on: .ip(loopback, port: 0)),
        let port = listener.address.port
      else { continue }
      let rules = [Rule.match(listener: .ip(destination, port: port))].compactMap { $0.map { "\($0) redirect" } }
      try nftables.run(
        PacketTable(name: "mesh_probe_\(getpid())", isOwned: true, chains: [Chain("probe", .redirect, rules)]).replacement)
      if ConnectionAttempt(.ip(destination, port: port)).finish(by: .now + CaptureLimits.probeTimeout) != nil {
        blocked.append(loopback)
      }
      _ = consume listener
    }
    return blocked
  }
}
