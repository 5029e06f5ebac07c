import Glibc
import Primitives

/// Takes the connections of a listening socket as they come. Confined to its loop.
public final class Acceptor: EventHandler {
  /// Transfers the listening socket to the event loop. Unchecked `Sendable` is safe, as the creator only hands it over.
  public final class Box: @unchecked Sendable {
    let listener: Listener
    public init(_ listener: consuming Listener) { self.listener = listener }
    public var address: SocketAddress { listener.address }
  }

  private let loop: EventLoop
  private let box: Box
  private let accepted: (consuming Socket, SocketAddress) -> Void
  private var registration: Registration?
  private static let pause: Duration = .milliseconds(100)

  public init(_ box: Box, loop: EventLoop, accepted: @escaping (consuming Socket, SocketAddress) -> Void) {
    self.box = box
    self.loop = loop
    self.accepted = accepted
  }

  public func start() throws(SystemError) {
    registration = try loop.register(box.listener.descriptor, self)
  }

  public func stop() {
    if let registration { loop.deregister(registration) }
    registration = nil
  }

  /// Detects connections from this process. Unix sockets authorize by user, and these could only be untrusted proxied traffic.
  private func isOwn(_ socket: borrowing Socket) -> Bool {
    guard case .unix = box.address else { return false }
    return (try? socket.peerCredentials())?.process == getpid()
  }

  public func ready(_ readiness: Readiness) {
    while registration != nil {
      switch box.listener.accept() {
      case .accepted(let socket, let peer): if !isOwn(socket) { accepted(socket, peer) }
      case .wouldBlock: return
      default:
        // Retry on a timer, because edge-triggered epoll does not report already queued connections again.
        loop.schedule(after: Self.pause) { [weak self] in self?.ready(.readable) }
        return
      }
    }
  }
}
