import CLinux
import Glibc
import HTTPCodec
import Networking
import Primitives
import Traffic

/// One side of a forwarded connection: a socket with or without TLS, or a stream of a multiplexed connection.
///
/// Like a nonblocking socket: after `wouldBlock` the observer is told when to try again. All calls come on the worker's
/// thread.
protocol TCPEnd: AnyObject {
  /// Retained strongly until `close`, because a weak reference would slow down the observer's reference counting.
  var observer: (any TCPEndObserver)? { get set }
  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult
  /// Takes the next bytes without a copy, if they are being delivered to this end right now. They must be used at once.
  func takeArriving() -> UnsafeRawBufferPointer?
  /// Whether another read would bring bytes without asking the kernel.
  var hasMore: Bool { get }
  /// False where a write is known to block. The observer is then told when to try again.
  func askForRoom() -> Bool
  /// Writes as many of the bytes as possible.
  func write(_ bytes: UnsafeRawBufferPointer) -> IOResult
  /// Reads from a plain socket straight into this end's buffer, which saves a copy, and returns the result of that read.
  /// Nil if nothing was read, because this end has no such buffer or has failed.
  func write(from socket: any TCPEnd) -> IOResult?
  /// Bytes that must be sent to the peer before any relayed bytes.
  var greeting: [UInt8] { get }
  func greetingIsOut()
  /// Peeks at the ClientHello without consuming it; nil if the connection has ended or cannot be peeked.
  func peekHello() -> ClientHello.Outcome?
  /// Whether the client sends nothing until it gets a response, as after a CONNECT.
  var awaitsAnswer: Bool { get }
  /// Accepts the connection, sending a success response if the client waits for one.
  func accept()
  /// Rejects the connection, sending an error response if the client waits for one. `close` follows.
  func refuse(_ refusal: TunnelRefusal)
  /// Sends the written bytes, on ends that buffer their writes.
  func flush()
  /// Half-closes for writing. Returns false if that is not possible yet; call it again once writable.
  func endWriting() -> Bool
  /// The written bytes that an abortive `close` would lose.
  var undeliveredBytes: Int { get }
  /// The bytes that have arrived, and have not been read.
  var heldBytes: Int { get }
  /// The other side has failed, though bytes from before may be left to read.
  var isBroken: Bool { get }
  func close(abortively: Bool)
  /// Lets the kernel end the connection when the other host has gone.
  func startKeepAlive()
  /// Makes the connection reset if this process dies, so that the peer cannot mistake a crash for a complete transfer.
  func resetOnCrash()
  /// The socket, if its bytes can be spliced in the kernel; nil if they must pass through user space.
  var plainDescriptor: Int32? { get }
  /// The other side's address, for logs.
  var addressText: String { get }
  var localAddressText: String { get }
}

extension TCPEnd {
  var awaitsAnswer: Bool { false }
  var greeting: [UInt8] { [] }
  var heldBytes: Int { 0 }
  func takeArriving() -> UnsafeRawBufferPointer? { nil }
  func askForRoom() -> Bool { true }
  func write(from socket: any TCPEnd) -> IOResult? { nil }
  func greetingIsOut() {}
  func startKeepAlive() {}
  func resetOnCrash() {}
}

/// Told that an end may be read or written again. Spurious calls are allowed.
protocol TCPEndObserver: AnyObject {
  func endReady(_ end: any TCPEnd)
}

/// Notified once with the result of a connection attempt.
protocol TCPConnectObserver: MovableCall {
  func connected(_ end: any TCPEnd)
  func connectFailed(_ failure: ProxyError.ConnectFailure)
}

/// A socket as one end.
final class SocketEnd: TCPEnd, EventHandler, StepHandler {
  private enum Phase { case connecting, handshake, open, closed }

  var observer: (any TCPEndObserver)?
  private weak var connecting: (any TCPConnectObserver)?
  private var stream: ByteStream
  private let loop: EventLoop
  private var phase: Phase
  private var registration: Registration?
  /// False from a read that has emptied the socket until the next event.
  private var canRead: Bool = true
  /// Set when a short read does not prove the socket empty: EOF, or bytes after an urgent mark, raise no further event.
  private var readsUntilBlocked: Bool = false
  private(set) var isBroken: Bool = false
  /// The client waits for the answer to a CONNECT.
  var answersConnect = false
  var greeting: [UInt8] = []
  /// A PROXY header, which goes before all else.
  var preface: [UInt8] = []
  var whenClosed: (() -> Void)?
  /// Bytes that were read before this end had the connection.
  private(set) var early: ArraySlice<UInt8>
  private let address: SocketAddress
  private(set) lazy var addressText: String = address.description
  private(set) lazy var localAddressText: String = localAddressOf(stream.descriptor)?.description ?? ""

  /// A connection that is open; `early` are bytes of it that were read already.
  init(_ stream: consuming ByteStream, early: [UInt8] = [], address: SocketAddress, loop: EventLoop) {
    self.stream = stream
    self.early = early[...]
    self.address = address
    self.loop = loop
    phase = .open
  }

  /// A connection that is being made; the observer hears whether it succeeded.
  init(
    connecting stream: consuming ByteStream, address: SocketAddress, loop: EventLoop, for observer: any TCPConnectObserver
  ) {
    self.stream = stream
    early = []
    self.address = address
    self.loop = loop
    connecting = observer
    phase = .connecting
  }

  /// Watches the socket from now on.
  func open() throws(SystemError) { registration = try loop.register(stream.descriptor, self) }

  func ready(_ readiness: Readiness) {
    if readiness.contains(.readable) || stream.isTLS { canRead = true }
    if !readiness.isDisjoint(with: [.peerClosed, .hangup, .error, .urgent]) { readsUntilBlocked = true }
    if readiness.contains(.error) { isBroken = true }
    switch phase {
    case .connecting:
      guard !readiness.isDisjoint(with: [.writable, .error, .hangup]) else { return }
      if let failure = stream.finishConnect(sending: preface) { return failConnect(failure) }
      phase = .handshake
      continueHandshake()
    case .handshake: continueHandshake()
    case .open: observer?.endReady(self)
    case .closed: break
    }
  }

  func resumeStep() { if phase == .handshake { continueHandshake() } }

  private func continueHandshake() {
    guard !stream.isTLS || loop.mayStep(self, in: address.hashValue) else { return }
    switch stream.handshake() {
    case .wouldBlock: return
    case .failed(let reason): failConnect(ProxyError.ConnectFailure(reason))
    case .done:
      phase = .open
      let waiting = connecting
      connecting = nil
      waiting?.connected(self)
    }
  }

  private func failConnect(_ failure: ProxyError.ConnectFailure) {
    let waiting = connecting
    close(abortively: true)
    waiting?.connectFailed(failure)
  }

  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    guard !early.isEmpty else { return canRead ? receive(into: buffer) : .wouldBlock }
    let part = early.prefix(buffer.count)
    part.withUnsafeBytes { buffer.copyMemory(from: $0) }
    early = early.dropFirst(part.count)
    if early.isEmpty { early = [] }
    return .bytes(part.count)
  }

  private func receive(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    let result = stream.read(into: buffer)
    switch result {
    // A plain socket is empty after a short read. TLS keeps track of that itself.
    case .bytes(let count): canRead = readsUntilBlocked || !(stream.tls?.hasDrainedSocket ?? (count < buffer.count))
    case .wouldBlock: canRead = buffer.isEmpty
    case .endOfStream, .failed: break
    }
    return result
  }

  var hasMore: Bool { stream.hasMore }
  /// Whether the handshake continued an earlier session; nil without TLS.
  var isResumed: Bool? { stream.isResumed }

  func peekHello() -> ClientHello.Outcome? {
    guard !stream.isTLS else { return nil }
    return TLSInspector.read(stream.descriptor, after: early)
  }

  func greetingIsOut() { greeting = [] }

  var awaitsAnswer: Bool { answersConnect }

  /// Transfers the connection to a new owner, which must also be given the bytes already read.
  func handOver() -> ByteStream {
    if let registration = registration.take() { loop.deregister(registration) }
    phase = .closed
    observer = nil
    return stream.handOver()
  }

  func accept() {
    guard answersConnect else { return }
    answersConnect = false
    greeting += Array("HTTP/1.1 200 Connection Established\r\n\r\n".utf8)
  }

  func refuse(_ refusal: TunnelRefusal) {
    guard answersConnect else { return }
    answersConnect = false
    let answer = """
      HTTP/1.1 \(refusal.status) \(StatusReason.phrase(Int(refusal.status)))\r
      content-type: text/plain\r
      content-length: \(refusal.text.utf8.count)\r
      connection: close\r
      \r
      \(refusal.text)
      """
    // Almost nothing has been written to the socket, so its send buffer has room for this response.
    _ = (greeting + Array(answer.utf8)).withUnsafeBytes { stream.write($0) }
  }

  func write(_ bytes: UnsafeRawBufferPointer) -> IOResult { stream.write(bytes) }

  func flush() {}

  var undeliveredBytes: Int { Socket.unacknowledgedBytes(of: stream.descriptor) }

  var heldBytes: Int { early.count + Census.unreadBytes(on: stream.descriptor) }

  func startKeepAlive() { if phase == .open { DefaultKeepAlive.start(onIdle: stream.descriptor) } }

  func resetOnCrash() { stream.resetOnCrash() }

  func endWriting() -> Bool { stream.endWriting() }

  func close(abortively: Bool) {
    observer = nil
    guard phase != .closed else { return }
    phase = .closed
    connecting = nil
    if let registration = registration.take() { loop.deregister(registration, isClosing: true) }
    if abortively { stream.resetOnClose() }
    stream.close(orderly: !abortively)
    whenClosed.take()?()
  }

  var plainDescriptor: Int32? { stream.isTLS || !early.isEmpty ? nil : stream.descriptor }
}
