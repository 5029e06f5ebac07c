import Glibc
import Networking
import Traffic

/// Whose program listens at an address at which the node calls a workload.
public enum ListenerOwner: Sendable, Hashable {
  case application(uid_t)
  case stranger(uid_t)
  case nobody
  /// The address is not in this host's network, so the kernel knows nothing of its listener.
  case elsewhere
}

/// Tells a workload's application from the other programs of its host. Any thread may ask.
public protocol ApplicationOwnership: Sendable {
  /// - Parameter user: what `SocketOwners` has found at the address. Without it, the kernel has to list its listeners.
  func owner(at address: SocketAddress, seen user: uid_t?) -> ListenerOwner
  /// Whether the application runs as this user now, or has been found to.
  func runs(as user: uid_t) -> Bool
}

extension ApplicationOwnership {
  /// Opens a connection to the application, and refuses it if another program would get it.
  func connect(
    to address: SocketAddress, asking sockets: SocketOwners, by open: () throws(ProxyError.ConnectFailure) -> Socket
  ) throws(ProxyError.ConnectFailure) -> Socket {
    guard address.ip != nil, !address.isInPrivateNetwork else { return try open() }
    let before: ListenerOwner = sockets.owner(ofListenerAt: address).map { owner(at: address, seen: $0) } ?? .nobody
    if case .stranger = before { throw .refused }
    let socket = try open()
    // A port without a listener may still answer: a packet rule leads to a container, or a program has just begun to listen.
    guard before == .nobody, !socket.hasFailed else { return socket }
    switch owner(at: address, seen: nil) {
    case .application, .elsewhere: break
    case .stranger: throw .refused
    case .nobody:
      // A program that has accepted the connection may have closed its listener since.
      if let near = socket.localAddress, sockets.owner(ofClient: address, connectedTo: near) != nil { throw .refused }
    }
    return socket
  }
}
