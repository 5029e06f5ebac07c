import Networking
import Primitives
import Synchronization

/// The encrypted connection of a link, with the bytes that wait to be written to it.
///
/// The event loop normally does all reading and writing. But waking the loop's thread costs more than all the rest of a single
/// call. So a sender writes directly from its own thread if the channel is not in use and no earlier bytes are pending.
final class LinkChannel: Sendable {
  private let state: Mutex<State>

  /// Unchecked because the session is reached through the lock alone once it is here.
  private struct State: @unchecked Sendable {
    var session: TLSSession?
    var keepalive: LinkKeepalive
    var pending: [UInt8] = []
    var written = 0
    var window = BulkWindow()
    var bytesSent: UInt64 = 0
    var bytesReceived: UInt64 = 0
  }

  /// The outcome of a flush.
  enum Flush: Equatable {
    case done
    /// The socket is full; wait until it is writable.
    case blocked
    /// The write limit for one event loop iteration was reached, and more data is waiting.
    case unfinished
    case failed(Link.End)
  }

  /// Takes over a session whose handshake is done; no other code may use it from now on.
  init(_ session: TLSSession, at now: Instant) { state = Mutex(State(session: session, keepalive: LinkKeepalive(at: now))) }

  // MARK: Reading, on the loop

  /// Returns the read result and, if the connection has ended, the reason.
  func read(into buffer: UnsafeMutableRawBufferPointer, at now: Instant) -> (result: IOResult, end: Link.End?) {
    // Pass the address into the lock as an integer, since the caller's buffer may not be passed in directly.
    let address = UInt(bitPattern: buffer.baseAddress)
    let count = buffer.count
    return state.withLock { state in
      guard let session = state.session else { return (.endOfStream, .failed("the link is closed")) }
      let result = session.read(
        into: UnsafeMutableRawBufferPointer(start: UnsafeMutableRawPointer(bitPattern: address), count: count))
      if case .bytes(let count) = result {
        state.bytesReceived &+= UInt64(count)
        state.keepalive.heard(at: now)
      }
      return (result, Self.end(result, session))
    }
  }

  /// Whether the last read has emptied the socket, so that an event will tell of further bytes.
  var isDrained: Bool { state.withLock { $0.session?.hasDrainedSocket == true } }

  private static func end(_ result: IOResult, _ session: TLSSession) -> Link.End? {
    switch result {
    case .bytes, .wouldBlock: return nil
    case .endOfStream: return .failed("the peer closed the connection")
    case .failed(let code):
      guard let failure = session.failure else { return .failed(SystemError.text(code), LinkDownCause(errorNumber: code)) }
      // An orderly close sends TLS close_notify. When a process is killed, the kernel closes the socket without it.
      if case .truncated = failure { return .failed(failure.description, .reset) }
      guard case .system(let error) = failure else { return .failed(failure.description) }
      return .failed(failure.description, LinkDownCause(errorNumber: error.code))
    }
  }

  /// Handles a pong; false if it does not answer a flow-control ping of the bulk lane.
  func answered(_ id: UInt64) -> Bool { state.withLock { $0.window.answered(id) } }

  // MARK: Writing

  /// Queues one of the link's control frames ahead of everything still in an outbox.
  func append(_ frame: Frame) { state.withLock { frame.encode(into: &$0.pending) } }

  /// Writes the pending bytes and the outbox's frames. Runs on the event loop.
  func flush(_ outbox: Outbox?, at now: Instant) -> Flush { state.withLock { Self.flush(&$0, outbox, now) } }

  /// Flushes the outbox from any thread, unless another thread is writing or earlier bytes are still pending.
  ///
  /// - Returns: false when the loop has to be woken: nothing was written, or not everything, or the connection failed.
  func flushNow(_ outbox: Outbox) -> Bool {
    let result = state.withLockIfAvailable { state in
      state.pending.isEmpty ? Self.flush(&state, outbox, EventLoop.monotonicNow()) : .unfinished
    }
    return result == .done
  }

  private static func flush(_ state: inout State, _ outbox: Outbox?, _ now: Instant) -> Flush {
    guard let session = state.session else { return .done }
    var total = 0
    while true {
      // Top up a partly written batch, or its remainder would need its own TLS record and system call.
      if state.pending.isEmpty || (state.written > 0 && state.pending.count - state.written < LinkLimits.writeBatchBytes) {
        state.pending.removeFirst(state.written)
        state.written = 0
        if let outbox { take(from: outbox, &state, now) }
        if state.pending.isEmpty { return .done }
      }
      // Yield to other work, since a fast peer may never fill the socket.
      guard total < LinkLimits.writeTurnBytes else { return .unfinished }
      switch state.pending[state.written...].withUnsafeBytes({ session.write($0) }) {
      case .bytes(let count):
        state.written += count
        state.bytesSent &+= UInt64(count)
        total += count
      case .wouldBlock: return .blocked
      case let result: return .failed(end(result, session) ?? .failed("nothing more can be written"))
      }
    }
  }

  private static func take(from outbox: Outbox, _ state: inout State, _ now: Instant) {
    let taken = outbox.take(into: &state.pending, bulkRoom: state.window.room)
    if taken.asksForAnswer { state.keepalive.wrote(at: now) }
    if let mark = state.window.take(taken.bulkBytes) {
      Frame(kind: .ping, lane: .urgent, id: mark).encode(into: &state.pending)
    }
  }

  // MARK: The keepalive, and numbers

  var keepalive: LinkKeepalive { state.withLock { $0.keepalive } }

  func asked(at now: Instant) { state.withLock { $0.keepalive.asked(at: now) } }

  func decoded(completed: Bool, isOpen: Bool, at now: Instant) {
    state.withLock { $0.keepalive.decoded(completed: completed, isOpen: isOpen, at: now) }
  }

  var bytesSent: UInt64 { state.withLock { $0.bytesSent } }
  var bytesReceived: UInt64 { state.withLock { $0.bytesReceived } }

  // MARK: The end

  /// Sends TLS close_notify. Returns false if the socket is full; call again once it is writable.
  func shutdown() -> Bool { state.withLock { $0.session?.shutdown() ?? true } }

  /// Ends the session, before its descriptor is closed.
  func close() { state.withLock { $0.session = nil } }
}
