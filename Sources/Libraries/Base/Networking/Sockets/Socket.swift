import CLinux
import Glibc

/// A nonblocking stream socket, owned: it closes when the value ends.
///
/// To hand it to another thread, `release` it and adopt the number there.
public struct Socket: ~Copyable {
  public let descriptor: Int32

  /// Takes over an open, nonblocking descriptor.
  public init(adopting descriptor: Int32) { self.descriptor = descriptor }

  deinit { close(descriptor) }

  /// Gives the descriptor away: the caller closes it.
  public consuming func release() -> Int32 {
    let descriptor = descriptor
    discard self
    return descriptor
  }

  /// Starts a nonblocking connect. Once the socket is writable, `pendingError` has the result.
  public static func connect(to address: SocketAddress, from source: IPAddress? = nil) throws(SystemError) -> Socket {
    if let ip = address.ip, let port = address.port, let inside = PrivateNetworks.at(ip) {
      return try inside.connect(port: port, from: source)
    }
    let operation = "connect to \(address)"
    if let ip = address.ip, PrivateNetworks.isStale(ip) { throw SystemError(operation, code: ECONNREFUSED) }
    let socket = Socket(adopting: try SystemError.check(cl_socket_stream(address.family), operation))
    if address.ip != nil { _ = cl_set_no_delay(socket.descriptor) }
    try socket.beginConnecting(to: address, from: source)
    return socket
  }

  borrowing func beginConnecting(to address: SocketAddress, from source: IPAddress? = nil) throws(SystemError) {
    if let source {
      // IP_BIND_ADDRESS_NO_PORT lets `connect` choose the port, which connections to different servers can then share.
      var isOn: Int32 = 1
      _ = setsockopt(descriptor, Int32(IPPROTO_IP), IP_BIND_ADDRESS_NO_PORT, &isOn, socklen_t(MemoryLayout<Int32>.size))
      try Self.bind(descriptor, to: .ip(source, port: 0))
    }
    let descriptor = descriptor
    guard let code = address.withSockaddr({ Glibc.connect(descriptor, $0, $1) < 0 ? errno : 0 }) else {
      throw SystemError("connect to \(address)", code: ENAMETOOLONG)
    }
    // EINTR leaves the connection in progress, as EINPROGRESS does (connect(2)).
    if code != 0, code != EINPROGRESS, code != EINTR { throw SystemError("connect to \(address)", code: code) }
  }

  /// A socket that sends datagrams to this address, and receives what comes from there.
  public static func datagrams(to address: SocketAddress) throws(SystemError) -> Socket {
    let socket = Socket(adopting: try SystemError.check(cl_socket_datagram(address.family), "send to \(address)"))
    let result = address.withSockaddr { Glibc.connect(socket.descriptor, $0, $1) }
    guard result == 0 else { throw .last("send to \(address)") }
    return socket
  }

  /// The error the socket holds, 0 for none; reading clears it. After `connect`: whether it succeeded.
  public var pendingError: Int32 { abs(cl_socket_error(descriptor)) }

  /// Whether connecting has failed already. Unlike `pendingError`, it leaves the error in place.
  public var hasFailed: Bool {
    var entry = pollfd(fd: descriptor, events: 0, revents: 0)
    return poll(&entry, 1, 0) > 0
  }

  public borrowing func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    Self.read(descriptor, into: buffer)
  }
  public borrowing func write(_ buffer: UnsafeRawBufferPointer) -> IOResult { Self.write(descriptor, buffer) }

  /// Ends the sending side; the peer reads the end of the stream.
  public borrowing func shutdownWrite() { Glibc.shutdown(descriptor, Int32(SHUT_WR)) }

  /// Makes closing send RST and drop what was not sent.
  public borrowing func resetOnClose() { _ = cl_set_reset_on_close(descriptor) }

  public var localAddress: SocketAddress? { Self.address(descriptor, getsockname) }

  /// The address a connection was meant for before iptables redirected it; nil when it was not.
  public borrowing func originalDestination(of peer: SocketAddress) -> SocketAddress? {
    var storage = sockaddr_storage()
    var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
    guard cl_original_destination(descriptor, peer.family, &storage, &length) == 0 else { return nil }
    return SocketAddress(storage, length: length)
  }

  /// The process at the other end of a Unix socket.
  public func peerCredentials() throws(SystemError) -> PeerCredentials {
    var credentials = PeerCredentials(process: 0, user: 0, group: 0)
    let code = cl_peer_credentials(descriptor, &credentials.process, &credentials.user, &credentials.group)
    _ = try SystemError.check(code, "read peer credentials")
    return credentials
  }

  /// The supplementary groups with which the peer of a Unix socket connected.
  public var peerGroups: [gid_t] {
    // SO_PEERGROUPS. The first call fails, and tells the length.
    let option: Int32 = 59
    var length: socklen_t = 0
    _ = getsockopt(descriptor, SOL_SOCKET, option, nil, &length)
    var groups = [gid_t](repeating: 0, count: Int(length) / MemoryLayout<gid_t>.size)
    return getsockopt(descriptor, SOL_SOCKET, option, &groups, &length) == 0 ? groups : []
  }

  /// A connected pair of Unix sockets.
  public static func pair() throws(SystemError) -> (Int32, Int32) {
    var descriptors: [Int32] = [-1, -1]
    let type = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_NONBLOCK.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
    guard socketpair(AF_UNIX, type, 0, &descriptors) == 0 else { throw .last("create socket pair") }
    return (descriptors[0], descriptors[1])
  }
}

/// Process, user and group on the other end of a Unix socket when it connected.
public struct PeerCredentials: Hashable, Sendable {
  public var process: pid_t
  public var user: uid_t
  public var group: gid_t

  public init(process: pid_t, user: uid_t, group: gid_t) {
    self.process = process
    self.user = user
    self.group = group
  }
}

// The underlying system calls, also for callers that hold a raw descriptor.
extension Socket {
  public static func read(_ descriptor: Int32, into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    while true {
      let count = Glibc.read(descriptor, buffer.baseAddress, buffer.count)
      if count > 0 { return .bytes(count) }
      if count == 0 { return buffer.isEmpty ? .wouldBlock : .endOfStream }
      if errno != EINTR { return failure(errno) }
    }
  }

  /// Like `read`, but for sockets only, which skips the kernel's file checks.
  public static func receive(_ descriptor: Int32, into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    guard let start = buffer.baseAddress, !buffer.isEmpty else { return .wouldBlock }
    while true {
      let count = cl_recv(descriptor, start, buffer.count)
      if count >= 0 { return count == 0 ? .endOfStream : .bytes(count) }
      if count != -Int(EINTR) { return failure(Int32(clamping: -count)) }
    }
  }

  public static func write(_ descriptor: Int32, _ buffer: UnsafeRawBufferPointer) -> IOResult {
    guard let start = buffer.baseAddress, !buffer.isEmpty else { return .wouldBlock }
    while true {
      let count = cl_send(descriptor, start, buffer.count)
      if count >= 0 { return .bytes(count) }
      if count != -Int(EINTR) { return failure(Int32(clamping: -count)) }
    }
  }

  static func failure(_ code: Int32) -> IOResult { code == EAGAIN ? .wouldBlock : .failed(code) }

  /// Binds the socket. If the host lacks the address and `AbsentAddresses` permits binding it anyway, tries once more.
  static func bind(_ descriptor: Int32, to address: SocketAddress) throws(SystemError) {
    guard let result = address.withSockaddr({ Glibc.bind(descriptor, $0, $1) }) else {
      throw SystemError("bind \(address)", code: ENAMETOOLONG)
    }
    guard result < 0 else { return }
    let error = SystemError.last("bind \(address)")
    guard error.code == EADDRNOTAVAIL, AbsentAddresses.permit(descriptor, toBind: address) else { throw error }
    if address.withSockaddr({ Glibc.bind(descriptor, $0, $1) }) != 0 { throw .last("bind \(address)") }
  }

  static func address(
    _ descriptor: Int32, _ ask: (Int32, UnsafeMutablePointer<sockaddr>?, UnsafeMutablePointer<socklen_t>?) -> Int32
  ) -> SocketAddress? {
    var storage = sockaddr_storage()
    var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
    let code = withUnsafeMutablePointer(to: &storage) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { ask(descriptor, $0, &length) }
    }
    return code == 0 ? SocketAddress(storage, length: length) : nil
  }
}
