import CLinux
import Glibc

/// A netfilter queue that holds an application's SYNs, and so its `connect` calls, until this process gives a verdict.
///
/// Without a process at the queue, or when it is full, SYNs go on at once.
public final class SYNQueue: Sendable {
  /// The decision on a held SYN. The raw value becomes the packet mark, on which the namespace's netfilter rules act.
  public enum Verdict: UInt32, Sendable {
    case drop = 0
    case accept = 0x6D65_7301
    case reset, unreachable
    /// The connection is not redirected. Its SYN passes the chain that has queued it once more.
    case direct
  }

  /// A SYN that waits. It needs exactly one verdict: the kernel does not retransmit it meanwhile.
  public struct SYN: Sendable {
    public let source: SocketAddress
    public let destination: SocketAddress
    fileprivate let id: UInt32
    fileprivate let queue: SYNQueue

    /// May be called on any thread.
    public func decide(_ verdict: Verdict) { queue.decide(id, verdict) }
  }

  public let descriptor: Int32
  private let number: UInt16

  /// Binds the queue for a capture listener. The queue is in the same namespace, and its number is the listener's port.
  public init(of listener: SocketAddress) throws(SystemError) {
    let operation = "take the SYN queue of \(listener)"
    let inside = listener.ip.flatMap(PrivateNetworks.at)
    let socket = Socket(adopting: try SystemError.check(inside?.queueSocket() ?? cl_queue_socket(), operation))
    let number = listener.port ?? 0
    // Drain the socket, which may have been used before: `cl_queue_bind` treats the first message as its reply.
    var byte: UInt8 = 0
    while cl_recv(socket.descriptor, &byte, 1) >= 0 { continue }
    _ = try SystemError.check(cl_queue_bind(socket.descriptor, number, SocketLimits.heldSYNsMax), operation)
    self.number = number
    descriptor = socket.release()
  }

  deinit { close(descriptor) }

  /// Returns the next queued SYN, or nil if there is none.
  public func next() -> SYN? {
    var id = UInt32(0)
    var source = sockaddr_storage()
    var destination = sockaddr_storage()
    let length = socklen_t(MemoryLayout<sockaddr_storage>.size)
    while cl_queue_receive(descriptor, &id, &source, &destination) == 0 {
      if let source = SocketAddress(source, length: length), let destination = SocketAddress(destination, length: length) {
        return SYN(source: source, destination: destination, id: id, queue: self)
      }
      decide(id, .accept)
    }
    return nil
  }

  /// Frees the queue for another process. The kernel drops the SYNs without a verdict, and their senders retransmit them.
  public func leave() {
    while let syn = next() { syn.decide(.accept) }
    cl_queue_unbind(descriptor, number)
  }

  private func decide(_ id: UInt32, _ verdict: Verdict) {
    _ = cl_queue_verdict(descriptor, number, id, verdict.rawValue, verdict == .direct)
  }
}
