import CLinux
import Glibc
import Primitives

/// Finds out whether a port takes connections, for callers without an event loop. Several attempts can be under way at once.
public struct ConnectionAttempt {
  private let address: SocketAddress
  private let started: Result<Int32, SystemError>

  public init(_ address: SocketAddress) {
    self.address = address
    started = Result { () throws(SystemError) in try Socket.connect(to: address).release() }
  }

  /// - Parameter mark: the netfilter mark for the connection's packets. Setting it needs CAP_NET_ADMIN.
  public init(_ address: SocketAddress, mark: UInt32) {
    self.address = address
    started = Result { () throws(SystemError) in
      let socket = Socket(adopting: try SystemError.check(cl_socket_stream(address.family), "connect to \(address)"))
      _ = try SystemError.check(cl_set_mark(socket.descriptor, mark), "mark a connection")
      try socket.beginConnecting(to: address)
      return socket.release()
    }
  }

  /// Blocks until the connection is made, and closes it. Returns the reason when it was not made. Call it exactly once.
  public func finish(by deadline: ContinuousClock.Instant) -> SystemError? {
    switch started {
    case .failure(let error): return error
    case .success(let descriptor):
      let socket = Socket(adopting: descriptor)
      var writable = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
      let milliseconds = Int32(max(0, ContinuousClock.now.duration(to: deadline).inMilliseconds))
      let code = poll(&writable, 1, milliseconds) > 0 ? socket.pendingError : ETIMEDOUT
      return code == 0 ? nil : SystemError("connect to \(address)", code: code)
    }
  }
}
