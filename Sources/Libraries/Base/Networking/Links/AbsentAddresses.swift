import Glibc
import Synchronization

/// The addresses to which this process binds sockets although its host may not have them: a gateway listens at a moving address
/// before that comes.
public enum AbsentAddresses {
  private static let addresses: Mutex<Set<IPAddress>> = Mutex([])

  public static var inForce: Set<IPAddress> {
    get { addresses.withLock { $0 } }
    set { addresses.withLock { $0 = newValue } }
  }

  /// Sets `IP_FREEBIND`, which holds for both families, and returns true when the address is one of these.
  static func permit(_ descriptor: Int32, toBind address: SocketAddress) -> Bool {
    guard let ip = address.ip, inForce.contains(ip) else { return false }
    var on: Int32 = 1
    return setsockopt(descriptor, Int32(IPPROTO_IP), IP_FREEBIND, &on, socklen_t(MemoryLayout<Int32>.size)) == 0
  }
}
