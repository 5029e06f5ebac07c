import Glibc
import Synchronization

/// Tracks nodes' own Unix sockets. Their clients get the node owner's privileges, so no endpoint may point at one.
///
/// A socket's peer credentials do not tell: they name the process that began to listen, which after a reload is another one.
public enum NodeSockets {
  private enum Identity: Hashable {
    case file(FileIdentity)
    case abstract(String)

    init?(_ address: SocketAddress) {
      guard case .unix(let path) = address else { return nil }
      if address.isAbstract {
        self = .abstract(path)
      } else if let file = FileIdentity(path: path) {
        self = .file(file)
      } else {
        return nil
      }
    }
  }

  /// This process's sockets, keyed by the listener's descriptor.
  private static let own = Mutex<[Int32: Identity]>([:])

  static func add(_ descriptor: Int32, at address: SocketAddress) {
    if let identity = Identity(address) { own.withLock { $0[descriptor] = identity } }
  }

  static func remove(_ descriptor: Int32) { own.withLock { $0[descriptor] = nil } }

  /// Whether a connection has reached a socket of this process, or one in the data directory of any node.
  ///
  /// - Parameter address: the address that was dialled. The listener's own bound path is checked too, since no symlink can change that.
  public static func areReached(by socket: borrowing Socket, at address: SocketAddress) -> Bool {
    guard case .unix = address else { return false }
    var names = [address]
    if case .unix(let bound)? = Socket.address(socket.descriptor, getpeername), !bound.isEmpty {
      if DataDirectories.contain(bound) { return true }
      names.append(.unix(path: bound))
    }
    let reached = names.compactMap(Identity.init)
    return own.withLock { $0.values.contains(where: reached.contains) }
  }
}
