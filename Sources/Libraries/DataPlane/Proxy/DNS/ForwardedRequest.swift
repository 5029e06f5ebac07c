import Networking
import Primitives
import Traffic

/// A DNS request that is forwarded to name servers exactly as the application sent it.
///
/// If the application chose a server, only that server is asked, and the application has to deal with an error response or a
/// timeout. If the chosen server is unknown or unreachable, the host's name servers are asked in order, and the first response
/// that does not decline the query is returned.
final class ForwardedRequest: TimerHandler {
  fileprivate let request: [UInt8]
  fileprivate let isDatagram: Bool
  fileprivate let worker: Worker
  /// The container network from which the query is sent; nil sends it from the host.
  fileprivate let network: PrivateNetwork?
  /// The record type of the query; nil if the message is no ordinary query, such as a DNS UPDATE.
  private let kind: DNSRecord.Kind?
  /// Hands a response to the application; nil once the last one has been sent.
  private var respond: NameResponder.Send?
  private var unasked: ArraySlice<SocketAddress> = []
  private var attempts: [ServerAttempt] = []
  /// The most recent error response from a server that declined to answer the query.
  private var declined: [UInt8]?
  /// Whether a zone transfer is in progress, whose response may span any number of messages.
  private var isTransferring = false
  private var deadline = TimerToken.none
  private var nextServer = TimerToken.none

  init(
    _ request: [UInt8], isDatagram: Bool, from network: PrivateNetwork?, _ worker: Worker, then: @escaping NameResponder.Send
  ) {
    self.network = network
    self.request = request
    self.isDatagram = isDatagram
    self.worker = worker
    respond = then
    kind = DNSQuestion(request)?.kind
  }

  func start(at chosen: SocketAddress?, others: [SocketAddress], within limit: Duration) {
    deadline = worker.loop.schedule(after: limit, self)
    // A DNS UPDATE is addressed to one specific server, so it never fails over to the others.
    if chosen == nil || kind != nil { unasked = others[...] }
    if let chosen { ask(chosen, isChosen: true) } else { askNext() }
  }

  func giveUp() { end(with: isTransferring ? [] : declined ?? DNSQuestion.failure(of: request)) }

  func timerFired(_ token: TimerToken) {
    if token == deadline { giveUp() } else if token == nextServer { askNext() }
  }

  private func askNext() {
    cancel(&nextServer)
    guard let server = unasked.popFirst() else {
      if attempts.isEmpty { giveUp() }
      return
    }
    if !unasked.isEmpty { nextServer = worker.loop.schedule(after: NameLimits.nextServerDelay, self) }
    ask(server, isChosen: false)
  }

  private func ask(_ server: SocketAddress, isChosen: Bool) {
    let attempt = ServerAttempt(of: self, isChosen: isChosen)
    attempts.append(attempt)
    attempt.open(to: server)
  }

  fileprivate func failed(_ attempt: ServerAttempt) {
    attempt.close()
    attempts.removeAll { $0 === attempt }
    askNext()
  }

  fileprivate func received(_ response: [UInt8], from attempt: ServerAttempt) {
    if DNSQuestion.declines(response) {
      if attempt.isChosen { return end(with: response) }
      declined = response
      return failed(attempt)
    }
    guard !isDatagram, kind == .axfr || kind == .ixfr else { return end(with: response) }
    // A zone transfer has begun. Stay with this server, and pass on each message until it closes or falls silent.
    for other in attempts where other !== attempt { other.close() }
    attempts = [attempt]
    unasked = []
    isTransferring = true
    cancel(&deadline)
    deadline = worker.loop.schedule(after: NameLimits.forwardedTimeout, self)
    respond?(response, false)
  }

  private func end(with response: [UInt8]) {
    for attempt in attempts { attempt.close() }
    attempts = []
    cancel(&deadline)
    cancel(&nextServer)
    respond.take()?(response, true)
  }

  private func cancel(_ timer: inout TimerToken) {
    timer.cancel(on: worker.loop)
  }
}

/// The socket of one request to one server. Its port is the kernel's random choice, as the application's would have been.
private final class ServerAttempt: EventHandler {
  let isChosen: Bool
  private let owner: ForwardedRequest
  private var socket: Socket?
  private var registration: Registration?
  private var unsent: [UInt8]
  private var received: [UInt8] = []

  init(of owner: ForwardedRequest, isChosen: Bool) {
    self.owner = owner
    self.isChosen = isChosen
    unsent = owner.isDatagram ? owner.request : owner.request.behindLength
  }

  func open(to server: SocketAddress) {
    do throws(SystemError) {
      let made = try owner.worker.shedder.budgeted(connect(to: server))
      registration = try owner.worker.loop.register(made.descriptor, self)
      socket = consume made
      if owner.isDatagram { send() }
    } catch { owner.failed(self) }
  }

  private func connect(to server: SocketAddress) throws(SystemError) -> Socket {
    if let network = owner.network { return try network.connect(outTo: server, isDatagram: owner.isDatagram) }
    return try owner.isDatagram ? Socket.datagrams(to: server) : Socket.connect(to: server)
  }

  private func send() {
    while !unsent.isEmpty {
      switch unsent.withUnsafeBytes({ socket?.write($0) }) {
      case .bytes(let count): unsent.removeFirst(count)
      case .wouldBlock, nil: return
      case .endOfStream, .failed: return owner.failed(self)
      }
    }
  }

  func ready(_ readiness: Readiness) {
    send()
    let buffer = owner.worker.buffers.relayScratch
    while registration != nil {
      switch socket?.read(into: buffer) {
      case .bytes(let count): take(Array(buffer[..<count]))
      case .wouldBlock, nil: return
      case .endOfStream, .failed: return owner.failed(self)
      }
    }
  }

  private func take(_ bytes: [UInt8]) {
    if owner.isDatagram { return pass(bytes) }
    received += bytes
    while registration != nil, let message = received.takeMessage() { pass(message) }
  }

  private func pass(_ message: [UInt8]) {
    if DNSQuestion.isResponse(message, to: owner.request) { owner.received(message, from: self) }
  }

  func close() {
    if let registration = registration.take() { owner.worker.loop.deregister(registration) }
    socket = nil
  }
}

/// DNS messages on a connection (RFC 1035, 4.2.2).
extension [UInt8] {
  /// The message with its two-byte length in front.
  var behindLength: [UInt8] { [UInt8(truncatingIfNeeded: count >> 8), UInt8(truncatingIfNeeded: count)] + self }

  /// Removes the first message, if it is whole.
  mutating func takeMessage() -> [UInt8]? {
    guard count >= 2 else { return nil }
    let end = 2 + (Int(self[0]) << 8 | Int(self[1]))
    guard count >= end else { return nil }
    defer { removeFirst(end) }
    return Array(self[2..<end])
  }
}
