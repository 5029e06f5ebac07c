import CLinux
import Glibc
import Primitives
import Synchronization

/// Connects to one network's applications with the client's source address, where the firewalls allow that.
///
/// Such a connection carries a non-local source address over loopback. Anti-spoofing rules, such as those of wg-quick and
/// Tailscale, drop these packets. So the dialer checks on each connection whether the client's address gets through, and
/// briefly remembers the addresses that are blocked.
public final class TransparentDialer: Sendable {
  /// Creates an unconnected `IP_TRANSPARENT` socket for the address's family, marked so that replies stay in its namespace.
  typealias MakeSocket = (IPAddress) throws(SystemError) -> Socket

  public static let ofThisHost = TransparentDialer()

  /// Source ports below the ephemeral ranges of Linux, Windows and macOS, so that a connection never has the same four-tuple as
  /// one that the client opened itself.
  private static let sourcePorts: Range<UInt16> = 16_384..<32_768
  private static let connections: Atomic<UInt16> = Atomic(0)

  /// When each client's source address was last found to be blocked.
  private let closed: Mutex<[IPAddress: Instant]> = Mutex([:])

  /// Returns the clients whose source IP was recently blocked, and replaced with `TransparentProxy.standIn`.
  public func hiddenClients(at now: Instant) -> [IPAddress] {
    closed.withLock { $0.filter { now - $0.value < SocketLimits.closedWayReportedFor }.map(\.key) }
  }

  /// Whether this client's source address was recently found to be blocked.
  func isClosed(for client: IPAddress, at now: Instant) -> Bool {
    closed.withLock { $0[client] }.map { now - $0 < SocketLimits.closedWayKnownFor } ?? false
  }

  /// Starts connecting from the client's IP. Returns nil if a firewall blocks it or the server cannot reply over loopback.
  func connect(to address: SocketAddress, as client: IPAddress, among listeners: ListenerTable?, make: MakeSocket)
    throws(SystemError) -> Socket?
  {
    let now = EventLoop.monotonicNow()
    if isClosed(for: client, at: now) { return nil }
    let socket = try Self.connect(to: address, as: client, make: make)
    // Over loopback the kernel completes a handshake within `connect`, unless the server refuses it or is behind with accepting.
    if Self.isEstablished(socket, within: .zero) { return socket }
    guard let server = address.ip, let port = address.port else { return socket }
    let isServerBoundToDevice =
      listeners?.entries(port: port)?.contains(where: { $0.isBoundToDevice && $0.accepts(at: server) }) == true
    if isServerBoundToDevice { return nil }
    // If no firewall is in the way, the delay is the server's, and the caller waits for the handshake as usual.
    if isOpen(to: server, as: client, at: now, make: make) { return socket }
    // The handshake may have completed during that test.
    if Self.isEstablished(socket, within: .zero) { return socket }
    return nil
  }

  /// Tests whether firewalls allow the client's IP, and remembers the result.
  func isOpen(to server: IPAddress, as client: IPAddress, at now: Instant, make: MakeSocket) -> Bool {
    let isBlocked = (try? Self.isBlocked(to: server, as: client, make: make)) == true
    closed.withLock { closed in
      if closed.count >= SocketLimits.closedWaysMax { closed.removeAll() }
      closed[client] = isBlocked ? now : nil
    }
    return !isBlocked
  }

  /// Connects to a temporary listener twice: first as the client, then plainly. The client's IP counts as blocked only if the
  /// plain connection completes and the earlier one still does not.
  private static func isBlocked(to server: IPAddress, as client: IPAddress, make: MakeSocket) throws(SystemError) -> Bool {
    let listener = try make(server)
    try Socket.bind(listener.descriptor, to: .ip(server, port: 0))
    guard listen(listener.descriptor, 8) == 0, let place = listener.localAddress else { return false }
    let transparent = try connect(to: place, as: client, make: make)
    let plain = try make(server)
    try plain.beginConnecting(to: place)
    let isBlocked =
      isEstablished(plain, within: SocketLimits.loopbackHandshake)
      && !isEstablished(transparent, within: SocketLimits.loopbackLag)
    _ = consume listener
    return isBlocked
  }

  private static func connect(to address: SocketAddress, as client: IPAddress, make: MakeSocket) throws(SystemError) -> Socket {
    for _ in 0..<SocketLimits.transparentPortAttempts {
      let offset = connections.wrappingAdd(1, ordering: .relaxed).newValue % UInt16(sourcePorts.count)
      let socket = try make(client)
      _ = cl_set_reuse_address(socket.descriptor)
      do throws(SystemError) {
        try Socket.bind(socket.descriptor, to: .ip(client, port: sourcePorts.lowerBound + offset))
        try socket.beginConnecting(to: address)
        return socket
      } catch {
        guard error.code == EADDRINUSE || error.code == EADDRNOTAVAIL else { throw error }
      }
    }
    throw SystemError("connect to \(address) as \(client)", code: EADDRNOTAVAIL)
  }

  private static func isEstablished(_ socket: borrowing Socket, within timeout: Duration) -> Bool {
    var entry = pollfd(fd: socket.descriptor, events: Int16(POLLOUT), revents: 0)
    return poll(&entry, 1, Int32(timeout.inMilliseconds)) > 0 && entry.revents == Int16(POLLOUT)
  }
}
