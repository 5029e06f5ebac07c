import Networking
import Primitives

typealias ClientOutcome = Promise<Result<HTTPClient.Response, HTTPClientError>>

/// One request on an event loop. It tries the server's addresses in order, then does the TLS handshake and the exchange.
final class ClientCall: EventHandler {
  private let loop: EventLoop
  private let url: HTTPURL
  private let rules: HTTPClient.Rules
  /// Nil for a plaintext request.
  private let context: TLSContext?
  private let verifiesName: Bool
  private let proxy: ForwardProxy?
  private let deadline: ClientDeadline
  private let outcome: ClientOutcome
  private var exchange: any ClientExchange
  /// Holds the actual request while `exchange` sends CONNECT to the forward proxy.
  private var tunnelled: (any ClientExchange)?
  /// How many more bytes may be read before the response counts as too large.
  private var allowance: Int
  private var output: [UInt8] = []
  private var written = 0

  private var addresses: ArraySlice<IPAddress> = []
  private var connection: ClientConnection?
  private var timer: TimerToken?
  private var connectTimer: TimerToken?
  private var hasTurnedToProxy = false

  init(
    _ request: HTTPClient.Request, _ rules: HTTPClient.Rules, _ context: TLSContext?, through proxy: ForwardProxy?,
    _ deadline: ClientDeadline,
    _ outcome: ClientOutcome, on loop: EventLoop
  ) throws(HTTPClientError) {
    let made: (any ClientExchange)? =
      switch (rules.version, proxy) {
      case (.http11, let proxy?) where context == nil: HTTP1Exchange(request, rules, through: proxy)
      case (.http11, _): HTTP1Exchange(request, rules)
      case (.http2, _): HTTP2Exchange(request, rules)
      }
    guard let made else { throw HTTPClientError(request.url, "the request holds what cannot be sent") }
    if let proxy, context != nil {
      exchange = HTTP1Exchange(connectTo: request.url, through: proxy)
      tunnelled = made
    } else {
      exchange = made
    }
    self.proxy = proxy
    url = request.url
    allowance = rules.bodyBytesMax * 2 + ClientLimits.overheadBytesMax
    self.loop = loop
    self.rules = rules
    self.context = context
    verifiesName = if case .nobody = rules.trust { false } else { true }
    self.deadline = deadline
    self.outcome = outcome
  }

  /// Looks up the server and connects to its allowed addresses. With a forward proxy, the lookup serves only to check the
  /// addresses, and the call connects to the proxy.
  func start(_ lookUp: @escaping HTTPClient.LookUp) {
    guard !isOver else { return }
    // The closure keeps the call alive until it has settled.
    timer = loop.schedule(after: deadline.instant - loop.now) { self.fail("no answer within \(self.deadline.limit)") }
    guard let proxy else {
      return resolve(url, lookUp) { [self] found in
        let allowed = found.filter { refusal(of: $0) == nil }
        if allowed.isEmpty, let reason = found.last.flatMap(refusal) { return fail(reason, cause: .refusedAddress) }
        connect(to: allowed)
      }
    }
    // Behind a proxy, DNS lookups of external names often fail or hang, so limit the wait.
    connectTimer = loop.schedule(after: ClientLimits.lookUpBesideProxy) { self.turn(to: proxy, [], lookUp) }
    resolve(url, lookUp) { [self] in turn(to: proxy, $0, lookUp) }
  }

  private func resolve(_ url: HTTPURL, _ lookUp: HTTPClient.LookUp, then next: @escaping ([IPAddress]) -> Void) {
    if url.isAddress { return next(IPAddress(url.host).map { [$0] } ?? []) }
    let boundNext = LoopBound(next, on: loop)
    lookUp(url.host) { [loop] found in loop.post { boundNext.value(found) } }
  }

  private func refusal(of address: IPAddress) -> String? {
    rules.addresses.refusal(of: address, port: url.port, for: url.host).map { "\(address) is \($0), which is not asked" }
  }

  /// Checks the server's addresses, and then connects to the forward proxy. Only the first call has an effect.
  ///
  /// - Parameter serverAddresses: the server's addresses as this host sees them.
  ///   The proxy may choose any, so all have to be allowed.
  private func turn(to proxy: ForwardProxy, _ serverAddresses: [IPAddress], _ lookUp: HTTPClient.LookUp) {
    guard !isOver, !hasTurnedToProxy else { return }
    if let reason = serverAddresses.compactMap(refusal).first { return fail(reason, cause: .refusedAddress) }
    hasTurnedToProxy = true
    resolve(proxy.url, lookUp) { [self] in connect(to: $0) }
  }

  private func connect(to found: [IPAddress]) {
    guard !isOver else { return }
    addresses = found[...]
    connectNext("the name has no address, or no name server answers")
  }

  /// Whether the caller has stopped waiting for the response. If so, reading this also releases the connection and the timers.
  private var isOver: Bool {
    if outcome.isSettled { release() }
    return outcome.isSettled
  }

  // MARK: Connecting

  /// Connects to the next address.
  ///
  /// - Parameter failure: why the previous address failed. It becomes the call's error if no address is left.
  private func connectNext(_ failure: String) {
    closeConnection()
    guard let address = addresses.popFirst() else { return fail(failure) }
    let place = SocketAddress.ip(address, port: proxy?.url.port ?? url.port)
    do throws(SystemError) {
      let connection = ClientConnection(place, try Socket.connect(to: place))
      self.connection = connection
      connection.registration = try loop.register(connection.socket.descriptor, self)
    } catch { return connectNext(error.description) }
    guard !addresses.isEmpty else { return }
    // Split the remaining time among the addresses, as Go's dialer does, so that a dead one cannot use it all.
    let share = (deadline.instant - loop.now) / (addresses.count + 1)
    connectTimer = loop.schedule(after: share) { self.connectNext("connect to \(place): no answer") }
  }

  func ready(_ readiness: Readiness) {
    guard !isOver, let connection else { return }
    if !connection.isConnected {
      guard readiness.contains(.writable) || readiness.contains(.error) else { return }
      let code = connection.socket.pendingError
      guard code == 0 else {
        return connectNext(SystemError("connect to \(connection.address)", code: code).description)
      }
      connection.isConnected = true
      if let connectTimer { loop.cancel(connectTimer) }
      connectTimer = nil
    }
    do throws(TLSError) {
      // CONNECT goes to the proxy in plaintext. TLS with the server begins once the tunnel is open.
      let currentContext = tunnelled == nil ? context : nil
      guard try connection.secure(currentContext, for: url.host, verifiesName: verifiesName) else { return }
    } catch { return fail(error.description) }
    if rules.version == .http2, let session = connection.session, session.applicationProtocol != rules.version.name {
      return fail("the server does not speak HTTP/2")
    }
    write(connection)
    read(connection)
  }

  // MARK: Request and answer

  private func write(_ connection: ClientConnection) {
    exchange.send(into: &output)
    while written < output.count {
      switch output.withUnsafeBytes({ connection.write(UnsafeRawBufferPointer(rebasing: $0[written...])) }) {
      case .bytes(let count): written += count
      case .wouldBlock: return
      // Ignore the write error: the server may already have sent an error response, which the read path handles.
      case .endOfStream, .failed: written = output.count
      }
    }
    output.removeAll(keepingCapacity: true)
    written = 0
  }

  private func read(_ connection: ClientConnection) {
    var chunk = [UInt8](repeating: 0, count: ClientLimits.readBytes)
    while self.connection != nil {
      let result = chunk.withUnsafeMutableBytes { connection.read(into: $0) }
      do throws(ExchangeError) {
        switch result {
        case .wouldBlock: return
        case .bytes(let count):
          allowance -= count
          guard allowance >= 0 else { return fail("the answer is too large") }
          let answer = try chunk.withUnsafeBufferPointer { bytes throws(ExchangeError) in
            try exchange.receive(UnsafeBufferPointer(rebasing: bytes[..<count]), now: loop.now)
          }
          if let answer { return take(answer) }
          write(connection)
        case .endOfStream: return settle(.success(try exchange.finish()))
        case .failed(let code):
          // Python's servers end a close-delimited body without a TLS close_notify.
          if rules.cutsBody, let answer = try? exchange.finish() { return settle(.success(answer)) }
          return fail(connection.session?.failure?.description ?? SystemError.text(code))
        }
      } catch { return fail(error.reason) }
    }
  }

  /// Ends the call with the response. If the response answers CONNECT, sends the actual request through the tunnel instead.
  private func take(_ response: HTTPClient.Response) {
    let mayComeFromProxy = proxy != nil && (tunnelled != nil || context == nil)
    if mayComeFromProxy, response.status == 407 {
      return fail("it answered with 407; its variable needs the right USER:PASSWORD@ before the host")
    }
    guard let request = tunnelled else { return settle(.success(response)) }
    guard (200..<300).contains(response.status) else { return fail("it answered CONNECT with \(response.status)") }
    exchange = request
    tunnelled = nil
    ready(.writable)
  }

  // MARK: End

  private func fail(_ reason: String, cause: HTTPClientError.Cause = .other) {
    guard hasTurnedToProxy, let proxy else {
      return settle(.failure(HTTPClientError(url, reason, at: connection?.address, cause: cause)))
    }
    settle(.failure(HTTPClientError(url, "through the proxy \(proxy.url.authority): \(reason)")))
  }

  private func settle(_ answer: Result<HTTPClient.Response, HTTPClientError>) {
    release()
    outcome.settle(answer)
  }

  /// Drops all references that keep this call alive.
  func release() {
    closeConnection()
    if let timer { loop.cancel(timer) }
    timer = nil
  }

  /// Closes the current connection, if any.
  private func closeConnection() {
    if let connectTimer { loop.cancel(connectTimer) }
    connectTimer = nil
    guard let connection else { return }
    if let registration = connection.registration { loop.deregister(registration) }
    connection.session?.shutdown()
    self.connection = nil
  }
}

/// A socket, with TLS on it or without.
final class ClientConnection {
  let address: SocketAddress
  let socket: Socket
  var registration: Registration?
  var isConnected = false
  private(set) var session: TLSSession?
  private var isSecured = false

  init(_ address: SocketAddress, _ socket: consuming Socket) {
    self.address = address
    self.socket = socket
  }

  /// Continues the TLS handshake. Returns true once it is complete or if none is needed.
  func secure(_ context: TLSContext?, for host: String, verifiesName: Bool) throws(TLSError) -> Bool {
    guard let context, !isSecured else { return true }
    if session == nil {
      let peer: ExpectedPeer = verifiesName ? .names([host]) : .any
      session = try TLSSession(context, descriptor: socket.descriptor, serverName: host, expecting: peer)
    }
    switch session?.handshake() {
    case .done: isSecured = true
    case .wantRead, .wantWrite, nil: break
    case .failed(let error): throw error
    }
    return isSecured
  }

  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    session.map { $0.read(into: buffer) } ?? socket.read(into: buffer)
  }

  func write(_ buffer: UnsafeRawBufferPointer) -> IOResult {
    session.map { $0.write(buffer) } ?? socket.write(buffer)
  }
}
