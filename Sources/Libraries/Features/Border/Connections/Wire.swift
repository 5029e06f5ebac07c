import Glibc
import Networking
import Primitives

protocol WireOwner: AnyObject {
  /// The TLS handshake is done.
  func wireOpened()
  func wireReceived(_ bytes: UnsafeBufferPointer<UInt8>)
  /// Requests more output after `Wire.flush`, once all earlier bytes are written.
  func wireHasRoom(in output: inout [UInt8], for count: Int)
  /// Called once, at the end of an event loop iteration.
  func wireClosed(_ reason: String)
}

/// One connection of the border's loop, with or without TLS.
final class Wire: EventHandler, TurnHandler {
  private enum Phase { case connecting, handshake, open, closed }

  /// The owner, which is retained until the connection closes.
  var owner: (any WireOwner)?
  let session: TLSSession?
  /// While set, bytes stay in the socket.
  var isPaused: Bool = false { didSet { if !isPaused { flush() } } }

  var backlog: SendBacklog = .unlimited

  private let loop: EventLoop
  private let descriptor: Int32
  private let preface: [UInt8]
  private var phase: Phase
  private var registration: Registration?
  private var output: [UInt8] = []
  private var written: Int = 0
  private var mayRead: Bool = true
  private var hasPeerClosed: Bool = false
  private var isScheduled: Bool = false
  private var isFinishing: Bool = false
  private var reason: String = ""

  /// - Parameters:
  ///   - preface: the bytes to send before TLS, once the socket has connected; nil if it is connected already.
  ///   - stall: ends the connection when sent bytes stay unacknowledged for so long.
  init(_ socket: consuming Socket, tls: TLSContext?, preface: [UInt8]?, stall: Duration?, on loop: EventLoop) throws {
    let number: Int32 = socket.descriptor
    session = try tls.map { try TLSSession($0, descriptor: number) }
    descriptor = socket.release()
    self.loop = loop
    self.preface = preface ?? []
    phase = preface == nil ? .handshake : .connecting
    if let stall { TCPUserTimeout.end(descriptor, after: stall) }
    registration = try loop.register(descriptor, self)
  }

  deinit { if phase != .closed { Glibc.close(descriptor) } }

  func outlastPause() { if phase != .closed { TCPUserTimeout.outlastPause(descriptor) } }

  var isOpen: Bool { phase == .open }
  var isClosed: Bool { phase == .closed }
  var unwritten: Int { output.count - written }

  func send(_ bytes: some Sequence<UInt8>) {
    if written > output.count / 2 {
      output.removeFirst(written)
      written = 0
    }
    output += bytes
    flush()
  }

  /// Schedules `turnEnded`, which does all pending reads and writes, and reports a close to the owner.
  func flush() {
    guard !isScheduled else { return }
    isScheduled = true
    loop.atEndOfTurn(self)
  }

  /// Closes once all is written.
  func finish() {
    isFinishing = true
    flush()
  }

  func close(_ reason: String) {
    guard phase != .closed else { return }
    phase = .closed
    self.reason = reason
    if let registration { loop.deregister(registration) }
    Glibc.close(descriptor)
    flush()
  }

  func ready(_ readiness: Readiness) {
    if readiness.contains(.readable) { mayRead = true }
    if !readiness.isDisjoint(with: [.peerClosed, .hangup, .error]) { hasPeerClosed = true }
    if phase == .connecting, readiness.contains(.writable) { endConnecting() }
    if phase == .handshake { shakeHands() }
    read()
    if unwritten > 0 || backlog.isWaiting { flush() }
  }

  func turnEnded() {
    isScheduled = false
    read()
    write()
    if phase == .closed { owner.take()?.wireClosed(reason) }
  }

  /// Whether the peer has gone, which a paused wire does not find by reading.
  var isAbandoned: Bool { hasPeerClosed || isClosed }

  private func endConnecting() {
    let socket = Socket(adopting: descriptor)
    let code: Int32 = socket.pendingError
    _ = socket.release()
    guard code == 0 else { return close(SystemError.text(code)) }
    guard preface.isEmpty || preface.withUnsafeBytes({ Socket.write(descriptor, $0) }) == .bytes(preface.count) else {
      return close("the connection has ended")
    }
    phase = .handshake
  }

  private func shakeHands() {
    switch session?.handshake() ?? .done {
    case .wantRead, .wantWrite: break
    case .failed(let error): close("no border answers there (\(error))")
    case .done:
      phase = .open
      mayRead = true
      owner?.wireOpened()
      flush()
    }
  }

  private func read() {
    guard phase == .open, mayRead, !isPaused else { return }
    withUnsafeTemporaryAllocation(of: UInt8.self, capacity: BorderLimits.readBytes) { buffer in
      let raw = UnsafeMutableRawBufferPointer(buffer)
      for _ in 0..<BorderLimits.readsPerTurn where phase == .open && mayRead && !isPaused {
        switch session?.read(into: raw) ?? Socket.read(descriptor, into: raw) {
        case .bytes(let count):
          // After the peer has closed, no further event comes, so reading goes on until it finds the end of the stream.
          let isSocketDrained: Bool = session?.hasDrainedSocket ?? (count < raw.count)
          mayRead = hasPeerClosed || !isSocketDrained
          owner?.wireReceived(UnsafeBufferPointer(rebasing: buffer[..<count]))
        case .wouldBlock: mayRead = false
        case .endOfStream: close("the connection has ended")
        case .failed(let code): close(SystemError.text(code))
        }
      }
    }
    if mayRead, !isPaused { flush() }
  }

  /// Writes until the socket is full. Whenever the output is used up, it asks the owner for as much as the backlog allows.
  private func write() {
    while phase == .open {
      if unwritten == 0 {
        let room: Int = backlog.room(in: descriptor)
        guard room > 0 else { return }
        // Use a separate buffer, because the owner may call `send` from its callback.
        var more: [UInt8] = []
        swap(&more, &output)
        more.removeAll(keepingCapacity: more.capacity <= BorderLimits.readBytes)
        written = 0
        owner?.wireHasRoom(in: &more, for: min(room, BorderLimits.readBytes))
        backlog.wrote(more.count)
        output = output.isEmpty ? more : output + more
        guard phase == .open, !output.isEmpty else {
          if isFinishing { close("the connection has ended") }
          return
        }
      }
      let result: IOResult = output[written...].withUnsafeBytes { session?.write($0) ?? Socket.write(descriptor, $0) }
      switch result {
      case .bytes(let count): written += count
      case .wouldBlock: return
      // The peer's last bytes may still be unread; reading finds the end after them.
      case .endOfStream, .failed:
        output = []
        written = 0
        mayRead = true
        hasPeerClosed = true
        if !isPaused { flush() }
        return
      }
    }
  }
}
