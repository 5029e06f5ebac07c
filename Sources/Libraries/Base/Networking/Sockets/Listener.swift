import CLinux
import Glibc

/// The outcome of accepting.
public enum AcceptResult: ~Copyable {
  case accepted(Socket, peer: SocketAddress)
  /// No connection is pending. Wait for the next epoll event.
  case wouldBlock
  /// Out of descriptors or memory. Queued connections trigger no new epoll event, so retry after a pause.
  case exhausted(SystemError)
  case failed(SystemError)
}

/// An owned, nonblocking listening socket. Destroying the value closes it and unlinks a Unix socket's path.
public struct Listener: ~Copyable {
  public let descriptor: Int32
  /// Where it listens, with the port the kernel chose when 0 was asked for.
  public let address: SocketAddress
  /// The listener's name in the descriptor store.
  private let storedName: String?

  /// Listens on an address. With `reusePort`, each worker can have its own listener on the same address, and the kernel spreads
  /// the connections among them.
  ///
  /// A Unix socket is created with mode 0600. A socket file left by a dead process is replaced, but the call fails if another
  /// process still listens there. In a node, an inherited socket from the `DescriptorStore` is used if there is one, and a new
  /// socket is added to the store.
  public init(
    on address: SocketAddress, reusePort: Bool = false, backlog: Int32 = SocketLimits.listenerBacklog
  ) throws(SystemError) {
    if let ip = address.ip, let port = address.port, let inside = PrivateNetworks.at(ip) {
      descriptor = try inside.bound(to: port)
      _ = cl_set_no_delay(descriptor)
      self.address = address
      storedName = nil
      return
    }
    if let inherited = StoredSocket.stream.take(at: address) {
      descriptor = inherited.descriptor
      if address.ip != nil { _ = cl_set_no_delay(descriptor) }
      self.address = address
      storedName = inherited.name
      NodeSockets.add(descriptor, at: address)
      return
    }
    let socket = Socket(adopting: try SystemError.check(cl_socket_stream(address.family), "listen on \(address)"))
    if case .unix(let path) = address, !address.isAbstract {
      try Self.removeStale(path, address)
      try Self.bindPrivately(socket.descriptor, to: address)
    } else if address.isAbstract {
      try Socket.bind(socket.descriptor, to: address)
    } else {
      _ = try SystemError.check(cl_set_reuse_address(socket.descriptor), "listen on \(address)")
      _ = cl_set_no_delay(socket.descriptor)
      if reusePort { _ = try SystemError.check(cl_set_reuse_port(socket.descriptor), "share \(address)") }
      if address.family == AF_INET6 { _ = try SystemError.check(cl_set_ipv6_only(socket.descriptor), "listen on \(address)") }
      try Socket.bind(socket.descriptor, to: address)
    }
    guard listen(socket.descriptor, backlog) == 0 else { throw .last("listen on \(address)") }
    let bound = address.ip == nil ? nil : Socket.address(socket.descriptor, getsockname)
    self.address = bound ?? address
    storedName = StoredSocket.stream.keep(socket.descriptor, at: address)
    descriptor = socket.release()
    NodeSockets.add(descriptor, at: address)
  }

  deinit {
    if let storedName { DescriptorStore.shared.remove(storedName) }
    NodeSockets.remove(descriptor)
    close(descriptor)
    if case .unix(let path) = address, !address.isAbstract, !DescriptorStore.shared.isFrozen { unlink(path) }
  }

  /// Throws the reason why this process could not listen at an IP address. It disturbs no socket of the descriptor store.
  public static func checkAvailable(_ address: SocketAddress) throws(SystemError) {
    guard StoredSocket.stream.inheritedCount(at: address) == 0 else { return }
    let socket = Socket(adopting: try SystemError.check(cl_socket_stream(address.family), "listen on \(address)"))
    _ = cl_set_reuse_address(socket.descriptor)
    if address.family == AF_INET6 { _ = cl_set_ipv6_only(socket.descriptor) }
    try Socket.bind(socket.descriptor, to: address)
  }

  /// Takes one connection, nonblocking and, over TCP, without Nagle's delay, which it inherits from the listener.
  public borrowing func accept() -> AcceptResult {
    while true {
      var storage = sockaddr_storage()
      var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
      let accepted = cl_accept(descriptor, &storage, &length)
      if accepted >= 0 {
        return .accepted(Socket(adopting: accepted), peer: SocketAddress(storage, length: length) ?? .unix(path: ""))
      }
      switch -accepted {
      case EAGAIN: return .wouldBlock
      // A connection that died in the queue, or its pending network error, says nothing about the next (accept(2)).
      case EINTR, ECONNABORTED, EPROTO, ENETDOWN, ENOPROTOOPT, EHOSTDOWN, ENONET, EHOSTUNREACH, ENETUNREACH, EPERM:
        continue
      case EMFILE, ENFILE, ENOBUFS, ENOMEM: return .exhausted(SystemError("accept on \(address)", code: -accepted))
      default: return .failed(SystemError("accept on \(address)", code: -accepted))
      }
    }
  }

  /// Binds a Unix socket and sets its file mode. There is no race, because nobody can connect before `listen`.
  private static func bindPrivately(_ descriptor: Int32, to address: SocketAddress) throws(SystemError) {
    try Socket.bind(descriptor, to: address)
    if case .unix(let path) = address, chmod(path, 0o600) < 0 { throw .last("protect \(address)") }
  }

  /// Removes a stale socket file. Throws if the path is another kind of file or a process still listens on it.
  private static func removeStale(_ path: String, _ address: SocketAddress) throws(SystemError) {
    var status = stat()
    guard lstat(path, &status) == 0 else { return }
    guard status.st_mode & S_IFMT == S_IFSOCK else { throw SystemError("listen on \(address)", code: EEXIST) }
    // The file is stale only if connecting is refused or finds no file. A success or a full backlog shows a live listener.
    do throws(SystemError) {
      let probe = try Socket.connect(to: address)
      if probe.pendingError == 0 { throw SystemError("listen on \(address)", code: EADDRINUSE) }
    } catch {
      let busy = error.code == EAGAIN
      guard error.code == ECONNREFUSED || error.code == ENOENT else {
        throw SystemError("listen on \(address)", code: busy ? EADDRINUSE : error.code)
      }
    }
    unlink(path)
  }
}
