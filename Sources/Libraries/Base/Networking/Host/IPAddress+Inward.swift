import CLinux
import Glibc
import Primitives

extension IPAddress {
  /// Describes a local, link-local or metadata address, for example as "a loopback address". Nil for other addresses.
  public var inwardKind: String? { InwardAddress.kind(of: bytes) ?? (unmapped.isOfThisHost ? "an address of this host" : nil) }

  /// Checks the kernel's routes without sending. A bind test would not do: with `ip_nonlocal_bind` any address binds.
  private var isOfThisHost: Bool {
    let target = SocketAddress.ip(self, port: 9)
    if target.isInPrivateNetwork { return true }
    let descriptor = cl_socket_datagram(target.family)
    // Fail closed: if the check cannot run, treat the address as local.
    guard descriptor >= 0 else { return descriptor != -EAFNOSUPPORT }
    defer { close(descriptor) }
    // IPv6 picks a local destination as the source address too. IPv4 may not, so bind it: only a local source can route.
    if !isV6, SocketAddress.ip(self, port: 0).withSockaddr({ bind(descriptor, $0, $1) }) != 0 { return errno != EADDRNOTAVAIL }
    guard target.withSockaddr({ connect(descriptor, $0, $1) }) == 0 else { return false }
    return Socket.address(descriptor, getsockname)?.ip == self
  }
}
