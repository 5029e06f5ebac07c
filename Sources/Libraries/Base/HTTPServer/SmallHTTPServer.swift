import CLinux
import Glibc
import HTTPCodec
import Networking
import Primitives

/// TLS with client certificates for a `SmallHTTPServer`.
public protocol ServerSecurity {
  /// Returns the TLS context for a new connection, or nil to reject the connection.
  func context() -> TLSContext?
  /// The leaf of a client's chain, if that is trusted.
  func verifiedClient(_ chain: [Certificate]) -> Certificate?
}

/// Serves HTTP/1.1 to tools: the admin socket, metrics and health. One request a connection. Confined to its loop.
public final class SmallHTTPServer {
  public typealias Handler = @Sendable (HTTPRequest, HTTPExchange) async -> Void

  /// Which users may connect to a Unix socket.
  public enum Audience: Sendable {
    /// The node's own user, and root.
    case owner
    /// The mode of the socket says who may connect.
    case group
    /// Any user may connect, up to a per-user limit. The handler authorizes each request.
    case everyone
  }

  private enum Source: Hashable {
    case address(IPAddress?)
    case user(uid_t)
  }

  private let loop: EventLoop
  private let socket: Acceptor.Box
  private var acceptor: Acceptor?
  private var handler: Handler
  private let bodyBytesMax: Int
  private let audience: Audience
  private var connections: [ObjectIdentifier: SmallHTTPConnection] = [:]
  private var shares: ConnectionShares<Source, ObjectIdentifier>
  /// The server's TLS settings. Set them before starting it.
  public var security: (any ServerSecurity)?

  /// - Parameter bodyBytesMax: the size limit of a request body. Pass 0 if the server expects no bodies.
  public init(
    loop: EventLoop, listener: consuming Listener, bodyBytesMax: Int, audience: Audience = .owner, handler: @escaping Handler
  ) {
    self.audience = audience
    self.loop = loop
    socket = Acceptor.Box(listener)
    // Do not evict active requests on a Unix socket: a registration is one, and closing it would deregister a workload.
    let isTCP = socket.address.ip != nil
    shares = ConnectionShares(
      connectionsMax: isTCP ? ServerLimits.connectionsMax : ServerLimits.socketConnectionsMax,
      waitingPerSourceMax: ServerLimits.waitingPerSourceMax, endsServed: isTCP)
    if audience == .everyone { shares.perSourceMax = ServerLimits.connectionsPerUserMax }
    self.bodyBytesMax = bodyBytesMax
    self.handler = handler
  }

  public func start() throws(SystemError) {
    let acceptor = Acceptor(socket, loop: loop) { [weak self] connection, address in
      guard let self else { return }
      admit(connection, from: address)
    }
    self.acceptor = acceptor
    try acceptor.start()
  }

  public func stop() {
    acceptor?.stop()
    for connection in connections.values { connection.close() }
  }

  /// Serves the same socket by another handler.
  public func restart(with handler: @escaping Handler) throws(SystemError) {
    stop()
    self.handler = handler
    try start()
  }

  private func admit(_ socket: consuming Socket, from address: SocketAddress) {
    var peer: PeerCredentials?
    if case .unix = self.socket.address {
      guard let credentials = try? socket.peerCredentials(),
        audience != .owner || credentials.user == getuid() || credentials.user == 0
      else { return }
      peer = credentials
    }
    let source = peer.map { Source.user($0.user) } ?? .address(address.ip)
    switch shares.admission(from: source) {
    case .granted: break
    case .replacing(let other): connections[other]?.close()
    case .refused: return
    }
    let connection = SmallHTTPConnection(
      loop: loop, socket: socket, peer: peer, address: address.ip, bodyBytesMax: bodyBytesMax, handler: handler
    ) { [weak self] ended in
      self?.connections[ObjectIdentifier(ended)] = nil
      self?.shares.remove(ObjectIdentifier(ended))
    }
    if let security, !connection.secure(with: security) { return }
    let id = ObjectIdentifier(connection)
    connections[id] = connection
    shares.add(id, from: source)
    connection.onRequest = { [weak self] in self?.shares.noteRequest(on: id) }
    connection.start()
  }
}

/// Sends the response to one request: either whole, or as a stream of lines until either side closes.
public final class HTTPExchange: Sendable {
  private let connection: LoopBound<SmallHTTPConnection>
  private let wantsBody: Bool
  /// Whether the client supports chunked encoding. For HTTP/1.0, closing the connection ends a long body instead.
  public let takesChunks: Bool
  /// The client's credentials, on a Unix socket.
  public let peer: PeerCredentials?
  /// The client's supplementary groups, on a Unix socket.
  public let peerGroups: [gid_t]
  /// The client's address, on a TCP socket.
  public let address: IPAddress?
  /// The verified certificate of a client over TLS.
  public let client: Certificate?

  init(
    _ connection: LoopBound<SmallHTTPConnection>, peer: PeerCredentials?, groups: [gid_t], address: IPAddress?,
    client: Certificate?, for request: HTTPRequest
  ) {
    self.address = address
    peerGroups = groups
    self.client = client
    self.connection = connection
    self.peer = peer
    wantsBody = request.method != "HEAD"
    takesChunks = request.takesChunks
  }

  /// Answers and closes.
  public func respond(_ response: HTTPResponse) {
    var response = response
    response.keepsAlive = false
    // Send a large body separately from the head, to avoid copying it. `separateBody` is empty if `bytes` is the whole
    // response.
    let isLong = wantsBody && response.body.count > 1 << 20
    let serialized: [UInt8]? = response.serialized(withBody: wantsBody && !isLong)
    let bytes = serialized ?? Array("HTTP/1.1 500 Internal Server Error\r\ncontent-length: 0\r\n\r\n".utf8)
    let separateBody = isLong && serialized != nil ? response.body : []
    connection.loop.post { [connection] in
      if !separateBody.isEmpty { connection.value.send(bytes) }
      connection.value.finish(separateBody.isEmpty ? bytes : separateBody)
    }
  }

  /// Streams a response body with only one chunk in memory at a time, then closes the connection.
  ///
  /// - Parameter next: returns the next part of the body, or nil after the last one.
  public func respond(inChunksWith fields: [HTTPField], _ next: () -> [UInt8]?) async {
    let lines = fields.map { "\($0.name): \($0.value)\r\n" }.joined()
    let coding = takesChunks ? "transfer-encoding: chunked\r\n" : ""
    var framing = Array("HTTP/1.1 200 OK\r\n\(lines)\(coding)connection: close\r\n\r\n".utf8)
    while wantsBody, let part = next() {
      if part.isEmpty { continue }
      if takesChunks { ChunkedEncoder.writeSize(part.count, into: &framing) }
      guard await isWritten([framing, part]) else { return }
      framing = takesChunks ? [ASCII.carriageReturn, ASCII.newline] : []
    }
    if wantsBody, takesChunks { ChunkedEncoder.writeEnd(trailers: nil, into: &framing) }
    connection.loop.post { [connection, framing] in connection.value.finish(framing) }
  }

  private func isWritten(_ parts: [[UInt8]]) async -> Bool {
    await withCheckedContinuation { continuation in
      connection.loop.post { [connection] in
        for part in parts { connection.value.send(part) }
        connection.value.whenWritten { continuation.resume(returning: $0) }
      }
    }
  }

  /// Begins a stream; `onClose` is called once when the client is gone or the stream was ended.
  public func openStream(fields: String = "content-type: application/x-ndjson", onClose: @escaping @Sendable () -> Void) {
    connection.loop.post { [connection] in
      connection.value.onClose(onClose)
      connection.value.send(Array("HTTP/1.1 200 OK\r\n\(fields)\r\nconnection: close\r\n\r\n".utf8))
    }
  }

  public func send(_ line: [UInt8]) {
    connection.loop.post { [connection] in connection.value.send(line + [ASCII.newline]) }
  }

  /// Closes a client that has left more than `backlogMax` bytes unread.
  public func write(_ bytes: [UInt8], backlogMax: Int) {
    connection.loop.post { [connection] in
      if connection.value.backlog > backlogMax { connection.value.close() } else { connection.value.send(bytes) }
    }
  }

  public func end() {
    connection.loop.post { [connection] in connection.value.finish([]) }
  }
}

/// One client's connection to a `SmallHTTPServer`. Confined to its loop.
final class SmallHTTPConnection: EventHandler {
  private let loop: EventLoop
  private let socket: Socket
  private let peer: PeerCredentials?
  private let address: IPAddress?
  private let handler: SmallHTTPServer.Handler
  private let ended: (SmallHTTPConnection) -> Void
  private var registration: Registration?
  private var reader: RequestReader
  private var output: [UInt8] = []
  private var written = 0
  private var isAnswering = false
  private var hasClientEnded = false
  private var closesWhenWritten = false
  /// Set while the response is an open-ended stream, and called when the connection closes.
  private var closeAction: (@Sendable () -> Void)?
  private var writtenAction: ((Bool) -> Void)?
  private var deadline: TimerToken?
  private var session: TLSSession?
  /// Non-nil until the TLS handshake completes.
  private var handshaking: (any ServerSecurity)?
  private var client: Certificate?

  /// Called when its request has arrived whole.
  var onRequest: (() -> Void)?

  var backlog: Int { output.count - written }

  init(
    loop: EventLoop, socket: consuming Socket, peer: PeerCredentials?, address: IPAddress?, bodyBytesMax: Int,
    handler: @escaping SmallHTTPServer.Handler,
    ended: @escaping (SmallHTTPConnection) -> Void
  ) {
    reader = RequestReader(bodyBytesMax: bodyBytesMax)
    self.loop = loop
    self.socket = socket
    self.peer = peer
    self.address = address
    self.handler = handler
    self.ended = ended
  }

  func start() {
    guard let registration = try? loop.register(socket.descriptor, self) else { return ended(self) }
    self.registration = registration
    deadline = loop.schedule(after: ServerLimits.requestTimeout) { [weak self] in self?.close() }
    ready([.readable])
  }

  func secure(with security: any ServerSecurity) -> Bool {
    guard let context = security.context() else { return false }
    session = try? TLSSession(context, descriptor: socket.descriptor)
    handshaking = security
    return session != nil
  }

  func ready(_ readiness: Readiness) {
    guard finishHandshake() else { return }
    // With TLS, a write may be waiting for readability, and a read for writability.
    if readiness.contains(.writable) || session != nil { flush() }
    if readiness.contains(.readable) || session != nil { receive() }
  }

  private func finishHandshake() -> Bool {
    guard let security = handshaking, let session else { return true }
    switch session.handshake() {
    case .wantRead, .wantWrite: break
    case .failed: close()
    case .done:
      handshaking = nil
      client = security.verifiedClient(session.peerChain)
      if client == nil { reader = RequestReader(bodyBytesMax: ServerLimits.unverifiedBodyBytesMax) }
    }
    return handshaking == nil
  }

  private func receive() {
    var chunk = [UInt8](repeating: 0, count: 64 * 1024)
    while registration != nil {
      switch chunk.withUnsafeMutableBytes({ session?.read(into: $0) ?? socket.read(into: $0) }) {
      case .bytes(let count):
        // One request a connection: whatever follows it is not looked at.
        if isAnswering { continue }
        reader.receive(chunk[..<count])
        answerIfWhole()
      case .wouldBlock: return
      case .endOfStream where isAnswering && closeAction == nil:
        // A half-closed client still gets a response, but not an open-ended stream, since its disconnect could not end it.
        let hadEndedBefore = exchange(&hasClientEnded, with: true)
        if !hadEndedBefore { closeUnlessRead() }
        return
      case .endOfStream, .failed: return close()
      }
    }
  }

  private func answerIfWhole() {
    do throws(MessageError) {
      guard let request = try reader.next() else { return }
      isAnswering = true
      onRequest?()
      if let deadline { loop.cancel(deadline) }
      let exchange = HTTPExchange(
        LoopBound(self, on: loop), peer: peer, groups: peer == nil ? [] : socket.peerGroups, address: address, client: client,
        for: request)
      let handler = handler
      Task(priority: .userInitiated) {
        // Swift's pool threads have no signal stack, so a stack overflow there would kill the node silently.
        cl_use_signal_stack()
        await handler(request, exchange)
      }
    } catch {
      isAnswering = true
      let response = HTTPResponse(
        status: error.status, text: #"{"code":"invalid","message":\#(JSONText.quoted("\(error)")),"findings":[]}\#n"#,
        type: "application/json")
      finish(response.serialized() ?? [])
    }
  }

  func onClose(_ action: @escaping @Sendable () -> Void) {
    if hasClientEnded { close() }
    if registration == nil { action() } else { closeAction = action }
  }

  func send(_ bytes: [UInt8]) {
    guard registration != nil else { return }
    if output.isEmpty { output = bytes } else { output += bytes }
    guard backlog <= ServerLimits.outputBytesMax else { return close() }
    flush()
  }

  /// Calls `action` once: with true when all that was sent is written, with false when the connection has ended before.
  func whenWritten(_ action: @escaping (Bool) -> Void) {
    guard registration != nil, backlog > 0 else { return action(registration != nil) }
    writtenAction = action
    if let deadline { loop.cancel(deadline) }
    deadline = loop.schedule(after: ServerLimits.requestTimeout) { [weak self] in self?.close() }
  }

  /// Sends and closes when everything is written.
  func finish(_ bytes: [UInt8]) {
    closesWhenWritten = true
    send(bytes)
    closeUnlessRead()
  }

  /// Closes a client that does not read its response, which would otherwise hold it and the connection for ever.
  private func closeUnlessRead() {
    guard registration != nil else { return }
    if let deadline { loop.cancel(deadline) }
    deadline = loop.schedule(after: ServerLimits.requestTimeout) { [weak self, before = backlog] in
      guard let self else { return }
      if backlog < before { closeUnlessRead() } else { close() }
    }
  }

  private func flush() {
    while registration != nil, written < output.count {
      let result = output.withUnsafeBytes { all in
        let rest = UnsafeRawBufferPointer(rebasing: all[written...])
        return session?.write(rest) ?? socket.write(rest)
      }
      switch result {
      case .bytes(let count): written += count
      case .wouldBlock: return
      case .endOfStream, .failed: return close()
      }
    }
    guard written == output.count else { return }
    output.removeAll(keepingCapacity: false)
    written = 0
    if let action = writtenAction.take() {
      if let deadline { loop.cancel(deadline) }
      action(true)
    }
    if closesWhenWritten { close() }
  }

  func close() {
    guard let registration else { return }
    loop.deregister(registration)
    self.registration = nil
    if let deadline { loop.cancel(deadline) }
    session?.shutdown()
    socket.shutdownWrite()
    closeAction?()
    closeAction = nil
    writtenAction.take()?(false)
    ended(self)
  }
}
