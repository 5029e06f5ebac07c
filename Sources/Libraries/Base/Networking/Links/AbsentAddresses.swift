import Glibc
import Synchronization

/// Addresses that this process may bind although the host lacks them: a gateway listens on its VIP before it is assigned.
public enum AbsentAddresses {
  private static let addresses: Mutex<Set<IPAddress>> = Mutex([])

  public static var inForce: Set<IPAddress> {
    get { addresses.withLock { $0 } }
    set { addresses.withLock { $0 = newValue } }
  }

  /// If the address is registered here, sets `IP_FREEBIND` (valid for IPv4 and IPv6) and returns true.
  static func permit(_ descriptor: Int32, toBind address: SocketAddress) -> Bool {
    guard let ip = address.ip, inForce.contains(ip) else { return false }
    var on: Int32 = 1
    return setsockopt(descriptor, Int32(IPPROTO_IP), IP_FREEBIND, &on, socklen_t(MemoryLayout<Int32>.size)) == 0
  }
}
