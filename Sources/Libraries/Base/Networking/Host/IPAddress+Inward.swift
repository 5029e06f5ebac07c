import CLinux
import Glibc
import Primitives

extension IPAddress {
  /// Such as "a loopback address", where a connection to it stays on this host or reaches its link or metadata service.
  public var inwardKind: String? { InwardAddress.kind(of: bytes) ?? (unmapped.isOfThisHost ? "an address of this host" : nil) }

  /// Asks the kernel's routes, and sends nothing. That an address can be bound would not do: with `ip_nonlocal_bind` all can.
  private var isOfThisHost: Bool {
    let target = SocketAddress.ip(self, port: 9)
    if target.isInPrivateNetwork { return true }
    let descriptor = cl_socket_datagram(target.family)
    // Without an answer, the guard stays closed.
    guard descriptor >= 0 else { return descriptor != -EAFNOSUPPORT }
    defer { close(descriptor) }
    // IPv6 chooses a local destination as its own source. IPv4 may choose another, but routes from local sources only.
    if !isV6, SocketAddress.ip(self, port: 0).withSockaddr({ bind(descriptor, $0, $1) }) != 0 { return errno != EADDRNOTAVAIL }
    guard target.withSockaddr({ connect(descriptor, $0, $1) }) == 0 else { return false }
    return Socket.address(descriptor, getsockname)?.ip == self
  }
}
