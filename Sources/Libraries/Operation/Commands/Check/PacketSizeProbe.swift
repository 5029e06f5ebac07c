import CLinux
import Glibc
import Networking

/// Detects MTU black holes: paths that connect but drop full-size packets. The peer's kernel ACKs even if its node is busy.
final class PacketSizeProbe {
  /// An incomplete TLS record, so the node waits for the rest. It fills a jumbo frame.
  private static let message: [UInt8] = [22, 3, 1, 0x3F, 0] + [1, 0, 0x3E, 0xFC] + [UInt8](repeating: 0, count: 9_000)
  private static let pollMilliseconds: Int32 = 10

  private let socket: Socket
  private var isSent: Bool = false

  private init(_ address: SocketAddress) throws(SystemError) { socket = try Socket.connect(to: address) }

  /// The addresses that have accepted a connection, and have not acknowledged the message in time.
  static func losing(among addresses: [SocketAddress], within time: Duration) -> [SocketAddress] {
    var open = addresses.compactMap { address in (try? PacketSizeProbe(address)).map { (address: address, probe: $0) } }
    let deadline = ContinuousClock.now + time
    while !open.isEmpty, ContinuousClock.now < deadline {
      // Poll, since no event signals a TCP acknowledgement.
      _ = poll(nil, 0, pollMilliseconds)
      open.removeAll { $0.probe.advance() }
    }
    return open.filter(\.probe.isSent).map(\.address)
  }

  /// Returns true when there is nothing more to wait for.
  private func advance() -> Bool {
    guard socket.pendingError == 0 else { return true }
    isSent = isSent || send(socket.descriptor, Self.message, Self.message.count, Int32(MSG_NOSIGNAL)) > 0
    return isSent && Socket.unacknowledgedBytes(of: socket.descriptor) == 0
  }
}
