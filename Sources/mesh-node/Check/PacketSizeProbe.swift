import CLinux
import Glibc
import Networking

/// Finds a path that takes connections and loses packets of full size. The peer's kernel acknowledges them, so its node may be busy.
final class PacketSizeProbe {
  /// The beginning of a TLS record, for whose rest a node waits. It fills a jumbo frame.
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
      // No event tells of an acknowledgement.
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
