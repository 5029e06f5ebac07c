import Glibc

/// This host's end of an established TCP connection.
public struct OpenConnection: Sendable {
  public let localAddress: IPAddress
  public let remoteAddress: IPAddress
  public let remotePort: UInt16
  public let user: uid_t

  /// The connections of the calling thread's network, or nil if the kernel cannot report them.
  public static var all: [OpenConnection]? {
    var dump = SocketDump(on: SocketDump.openSocket())
    guard dump.descriptor >= 0 else { return nil }
    defer { close(dump.descriptor) }
    return dump.sockets(in: .established) { message in
      guard let local = message.localAddress, let remote = message.remoteAddress else { return nil }
      return OpenConnection(localAddress: local, remoteAddress: remote, remotePort: message.remotePort, user: message.user)
    }
  }
}
