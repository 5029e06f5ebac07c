import Glibc
import HTTP2
import HTTPCodec
import Networking
import Primitives
import Protobuf
import Synchronization

/// Serves gRPC over a Unix socket to programs of this host, whoever runs them. Confined to its loop.
public final class LocalGRPCServer {
  public typealias Handler = @Sendable (GRPCExchange) async -> Void

  /// The defaults are those of the Workload API.
  public struct Options: Sendable {
    /// Enables client streaming: a call starts when its headers arrive, and `GRPCExchange.receive` reads its messages.
    public var streamsRequests = false
    public var connectionsMax = ServerLimits.grpcConnectionsMax
    public var connectionsPerUserMax = ServerLimits.grpcConnectionsPerUserMax
    /// Bytes of one request message, and of all messages that wait to be read.
    public var requestBytesMax = ServerLimits.grpcRequestBytesMax
    public var outputBytesMax = ServerLimits.grpcOutputBytesMax
    public init() {}
  }

  private let options: Options
  private let loop: EventLoop
  private let socket: Acceptor.Box
  private var acceptor: Acceptor?
  private let handler: Handler
  private var connections: [ObjectIdentifier: GRPCConnection] = [:]

  public init(on path: String, loop: EventLoop, options: Options = Options(), handler: @escaping Handler) throws(SystemError) {
    self.options = options
    self.loop = loop
    self.handler = handler
    socket = Acceptor.Box(try Listener(on: .unix(path: path)))
    // Every user may connect: the handler decides by the calling process, not by the socket's mode.
    guard chmod(path, 0o666) == 0 else { throw SystemError("open \(path) to all users", code: errno) }
  }

  public func start() throws(SystemError) {
    let acceptor = Acceptor(socket, loop: loop) { [weak self] connection, _ in
      guard let self else { return }
      admit(connection)
    }
    self.acceptor = acceptor
    try acceptor.start()
  }

  public func stop() {
    acceptor?.stop()
    for connection in connections.values { connection.close() }
  }

  private func admit(_ socket: consuming Socket) {
    guard let peer = try? socket.peerCredentials(),
      connections.count < options.connectionsMax,
      connections.values.count(where: { $0.peer.user == peer.user }) < options.connectionsPerUserMax
    else { return }
    let connection = GRPCConnection(socket, from: peer, loop: loop, options: options, handler: handler) { [weak self] ended in
      self?.connections[ObjectIdentifier(ended)] = nil
    }
    connections[ObjectIdentifier(connection)] = connection
    connection.start()
  }
}

/// One call, from its request to its status.
public final class GRPCExchange: Sendable {
  /// `/Service/Method`.
  public let method: String
  public let metadata: [HTTPField]
  /// Empty where requests are streamed.
  public let request: [UInt8]
  public let peer: PeerCredentials
  private let stream: LoopBound<GRPCStream>
  private let open = Atomic<Bool>(true)
  private let incoming = AsyncStream.makeStream(of: [UInt8].self)
  private let unreadBytes = Atomic<Int>(0)

  fileprivate init(_ stream: GRPCStream, from peer: PeerCredentials, request: [UInt8], on loop: EventLoop) {
    method = stream.method
    metadata = stream.metadata
    self.peer = peer
    self.request = request
    self.stream = LoopBound(stream, on: loop)
  }

  /// False once the client has gone, or the call has its status.
  public var isOpen: Bool { open.load(ordering: .relaxed) }

  public func send(_ message: [UInt8]) { stream.loop.post { [stream] in stream.value.send(message) } }

  public func end(_ status: GRPCCode = .ok, _ words: String = "") {
    closed()
    stream.loop.post { [stream] in stream.value.end(status, words) }
  }

  /// The next message of a streamed request; nil after the last one.
  public func receive() async -> [UInt8]? {
    for await message in incoming.stream {
      unreadBytes.subtract(message.count + GRPCStream.prefixBytes, ordering: .relaxed)
      return isOpen ? message : nil
    }
    return nil
  }

  /// Queues a message for `receive`. Returns the number of unread bytes that were queued before it.
  fileprivate func deliver(_ message: [UInt8]) -> Int {
    defer { incoming.continuation.yield(message) }
    return unreadBytes.add(message.count + GRPCStream.prefixBytes, ordering: .relaxed).oldValue
  }

  fileprivate func requestEnded() { incoming.continuation.finish() }

  fileprivate func closed() {
    open.store(false, ordering: .relaxed)
    requestEnded()
  }
}

/// gRPC's status codes that this server gives.
public enum GRPCCode: Int, Sendable {
  case ok = 0
  case invalidArgument = 3
  case permissionDenied = 7
  case resourceExhausted = 8
  case unimplemented = 12
  case unavailable = 14
}

/// A stream of a connection. Confined to its loop.
private final class GRPCStream {
  /// The flag and the length before each message.
  static let prefixBytes = 5
  let method: String
  let metadata: [HTTPField]
  private weak var connection: GRPCConnection?
  private var stream: HTTP2Stream?
  private var messages: GRPCMessages
  /// The request bytes that have arrived and were not yet delivered as messages.
  private var received = 0
  /// Whether the response's head has been sent.
  private var hasBegun = false
  var exchange: GRPCExchange?

  init(_ stream: HTTP2Stream, of connection: GRPCConnection) {
    self.stream = stream
    self.connection = connection
    messages = GRPCMessages(limit: connection.options.requestBytesMax)
    method = stream.request.headers.text(stream.request.path)
    metadata = stream.request.headers.plainFields
  }

  func receive(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard stream != nil, let options = connection?.options else { return }
    messages.append(bytes)
    received += bytes.count
    if options.streamsRequests { return deliverMessages(limit: options.requestBytesMax) }
    // A valid request has only a few bytes.
    if received > options.requestBytesMax + Self.prefixBytes { end(.invalidArgument, "the request is too long") }
  }

  private func deliverMessages(limit: Int) {
    do throws(GRPCMessages.Failure) {
      while let exchange, let message = try messages.next() {
        received -= message.count + Self.prefixBytes
        if exchange.deliver(message) > limit { return end(.resourceExhausted, "more than \(limit) bytes wait to be read") }
      }
      // Replace the empty buffer, which would otherwise keep the capacity of the largest message.
      if received == 0 { messages = GRPCMessages(limit: limit) }
    } catch {
      end(.invalidArgument, "a request message is compressed, or has more than \(limit) bytes")
    }
  }

  /// The request, once it is whole; nil where it cannot be read.
  func takeRequest() -> [UInt8]? { try? messages.next() ?? [] }

  func send(_ message: [UInt8]) {
    guard let stream, let connection else { return }
    if !hasBegun {
      hasBegun = true
      connection.session.respond(stream, Self.head, ends: false)
    }
    _ = GRPCMessages.framed(message).withUnsafeBufferPointer { connection.session.write(stream, $0) }
    connection.sending[ObjectIdentifier(stream)] = stream
    connection.flush()
    if stream.pending > connection.options.outputBytesMax { connection.close() }
  }

  /// Sends the status: as trailers after messages, or in the response's head if there were none.
  func end(_ status: GRPCCode, _ words: String) {
    guard let stream, let connection else { return }
    self.stream = nil
    exchange?.closed()
    var fields = HeaderBlock()
    if let name = HeaderName(.grpcStatus) { _ = fields.add(name, "\(status.rawValue)") }
    if !words.isEmpty, let name = HeaderName(.grpcMessage) { _ = fields.add(name, words) }
    if hasBegun {
      connection.session.end(stream, trailers: fields)
    } else {
      var head = Self.head
      for field in fields.plainFields { if let name = HeaderName(field.name) { _ = head.headers.add(name, field.value) } }
      connection.session.respond(stream, head, ends: true)
    }
    connection.flush()
  }

  func closed() {
    stream = nil
    exchange?.closed()
    exchange = nil
  }

  private static var head: ResponseHead {
    var head = ResponseHead()
    head.begin(status: 200, framing: .chunked)
    if let name = HeaderName(.contentType) { _ = head.headers.add(name, "application/grpc") }
    return head
  }
}

/// One client's HTTP/2 connection. Confined to its loop.
private final class GRPCConnection: EventHandler, HTTP2Events {
  let peer: PeerCredentials
  let options: LocalGRPCServer.Options
  let session = HTTP2Session(.server, allowsExtendedConnect: false)
  private let loop: EventLoop
  private let socket: Socket
  private let handler: LocalGRPCServer.Handler
  private let ended: (GRPCConnection) -> Void
  private var registration: Registration?
  /// Streams that hold a send buffer.
  var sending: [ObjectIdentifier: HTTP2Stream] = [:]
  private var output: [UInt8] = []
  private var written = 0
  /// True while the session is in `receive`, during which `send` must not be called.
  private var isReceiving = false

  init(
    _ socket: consuming Socket, from peer: PeerCredentials, loop: EventLoop, options: LocalGRPCServer.Options,
    handler: @escaping LocalGRPCServer.Handler, ended: @escaping (GRPCConnection) -> Void
  ) {
    self.socket = socket
    self.peer = peer
    self.options = options
    self.loop = loop
    self.handler = handler
    self.ended = ended
  }

  func start() {
    guard let registration = try? loop.register(socket.descriptor, self) else { return ended(self) }
    self.registration = registration
    session.events = self
    ready([.readable])
  }

  func ready(_ readiness: Readiness) {
    if readiness.contains(.readable) { receive() }
    flush()
  }

  private func receive() {
    var chunk = [UInt8](repeating: 0, count: 16 * 1024)
    while registration != nil, session.failure == nil {
      switch chunk.withUnsafeMutableBytes({ socket.read(into: $0) }) {
      case .bytes(let count):
        chunk.withUnsafeBufferPointer { bytes in
          // On an error, the session itself reports it to the client in its final frame.
          isReceiving = true
          try? session.receive(UnsafeBufferPointer(rebasing: bytes[..<count]), now: loop.now)
          isReceiving = false
        }
      case .wouldBlock: return
      case .endOfStream, .failed: return close()
      }
    }
  }

  func flush() {
    while registration != nil, !isReceiving {
      if written == output.count {
        output = []
        written = 0
        guard session.wantsWrite else { break }
        session.send(into: &output)
        for stream in sending.values { stream.releaseSendBuffer() }
        sending = sending.filter { $0.value.pending > 0 }
        if output.isEmpty { break }
      }
      switch output.withUnsafeBytes({ socket.write(UnsafeRawBufferPointer(rebasing: $0[written...])) }) {
      case .bytes(let count): written += count
      case .wouldBlock: return
      case .endOfStream, .failed: return close()
      }
    }
    if registration != nil, !isReceiving, session.isFinished { close() }
  }

  func close() {
    guard let registration else { return }
    loop.deregister(registration)
    self.registration = nil
    session.connectionLost()
    socket.shutdownWrite()
    ended(self)
  }

  // MARK: Events of the session

  private func call(of stream: HTTP2Stream) -> GRPCStream? { stream.owner as? GRPCStream }

  func requestArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
    let call = GRPCStream(stream, of: self)
    stream.owner = call
    if options.streamsRequests { begin(call, request: []) }
    if ends { messageEnded(stream, hasTrailers: false, on: session) }
  }

  func requestRefused(_ stream: HTTP2Stream, error: MessageError, on session: HTTP2Session) {
    session.reset(stream, .protocolError)
  }

  func dataArrived(_ bytes: UnsafeBufferPointer<UInt8>, _ stream: HTTP2Stream, on session: HTTP2Session) {
    call(of: stream)?.receive(bytes)
    session.consumed(stream, bytes.count)
  }

  func messageEnded(_ stream: HTTP2Stream, hasTrailers: Bool, on session: HTTP2Session) {
    guard let call = call(of: stream) else { return }
    if let exchange = call.exchange { return exchange.requestEnded() }
    guard let request = call.takeRequest() else { return call.end(.invalidArgument, "the request cannot be read") }
    begin(call, request: request)
  }

  private func begin(_ call: GRPCStream, request: [UInt8]) {
    let exchange = GRPCExchange(call, from: peer, request: request, on: loop)
    call.exchange = exchange
    Task { [handler] in await handler(exchange) }
  }

  func streamClosed(_ stream: HTTP2Stream, _ end: HTTP2StreamEnd, on session: HTTP2Session) {
    sending[ObjectIdentifier(stream)] = nil
    call(of: stream)?.closed()
  }

  func canWrite(_ stream: HTTP2Stream, on session: HTTP2Session) {}
  func responseArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {}
}
