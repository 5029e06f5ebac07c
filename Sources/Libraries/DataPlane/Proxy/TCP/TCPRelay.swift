import Glibc
import Networking
import Primitives

/// A relay's events, for its owner.
protocol TCPRelayObserver: AnyObject {
  /// Bytes moved.
  func relayMoved(bytesFromServer: UInt64)
  /// Both directions have ended, or one end failed. Both ends are closed.
  func relayEnded(_ ending: TCPRelay.Ending)
}

/// Relays bytes between two ends in both directions, each direction at the pace of its receiver.
///
/// Bytes are forwarded in the event loop turn in which they are read. The relay keeps only the bytes that a receiver does not
/// take at once: at most one buffer for each direction, and none while the connection is idle.
///
/// A reset does not overtake data. If one end resets, the other end is reset only after it has received the earlier bytes, or
/// has made no progress for `ProxyLimits.deliveryAfterReset`.
final class TCPRelay: TCPEndObserver, TurnHandler, TimerHandler {
  enum Ending: Equatable {
    case finished
    case clientFailed(Int32)
    case serverFailed(Int32)
  }

  /// One direction.
  private final class Flow {
    let source: any TCPEnd
    let sink: any TCPEnd
    var moved: UInt64 = 0
    /// Bytes the receiver has not taken.
    var held: [UInt8] = []
    var heldAt = 0
    var pipe: SplicePipe?
    /// A decaying sum of read sizes: the last read counts fully, and each earlier one half as much as the next.
    private var recentBytes: Int = 0
    var sourceEnded = false
    var isDone = false
    /// Whether `splice` failed for these sockets, so that bytes must be copied.
    var mustCopy = false
    /// The sink has failed, so the source's bytes are discarded: it may need to finish sending before it reads.
    private(set) var discards: Bool = false

    init(from source: any TCPEnd, to sink: any TCPEnd) {
      self.source = source
      self.sink = sink
    }

    var isBulk: Bool { recentBytes >= ProxyLimits.bulkRelayBytes }

    var waitsForSink: Bool { !held.isEmpty || pipe?.isEmpty == false }

    func count(read bytes: Int) {
      moved &+= UInt64(bytes)
      recentBytes = recentBytes / 2 + bytes
    }

    func discard() {
      discards = true
      held = []
      pipe = nil
      recentBytes = 0
    }
  }

  /// The first failure of either end, held while the bytes received before it are delivered to the other end.
  private struct Failure {
    /// The direction whose source has failed.
    let flow: Flow
    let code: Int32
    var delivered: Int = 0
    var deliveredAt: Instant
  }

  private enum Progress: Equatable {
    case moved
    case waits
    case sourceFailed(Int32)
    case sinkFailed(Int32)
  }

  private let client: any TCPEnd
  private let server: any TCPEnd
  private let worker: Worker
  private weak var observer: (any TCPRelayObserver)?
  private let up: Flow
  private let down: Flow
  private var isPumping = false
  private var mustPumpAgain = false
  private var isOver = false
  private var hasServerSpokenLast: Bool = false
  private var failure: Failure?
  /// Set once one direction has ended before the other.
  private var timer = TimerToken.none

  /// The server has ended its direction while the client still had its own open.
  private(set) var hasServerEndedFirst: Bool = false

  var bytesFromClient: UInt64 { up.moved }
  var bytesFromServer: UInt64 { down.moved }
  var waitsForClient: Bool { down.waitsForSink }

  /// Adds the relay's pipes, and the bytes that wait in it and in its ends.
  func add(to holding: inout Holding, in census: Census) {
    let isHeldUp: Bool = up.waitsForSink || down.waitsForSink || (down.isBulk && client.undeliveredBytes > 0)
    holding.isAnswered = hasServerSpokenLast && !isHeldUp
    for flow in [up, down] {
      if flow.pipe != nil { holding.files += 2 }
      guard census.weighs, !isOver else { continue }
      let own: Int = flow.held.count - flow.heldAt + (flow.pipe?.held ?? 0)
      holding.queuedBytes += max(0, own) + flow.source.heldBytes + flow.sink.undeliveredBytes
    }
  }

  init(client: any TCPEnd, server: any TCPEnd, worker: Worker, observer: any TCPRelayObserver) {
    self.client = client
    self.server = server
    self.worker = worker
    self.observer = observer
    up = Flow(from: client, to: server)
    down = Flow(from: server, to: client)
  }

  /// Starts relaying. `preamble`, such as a PROXY header, goes to the server first; `heard` and `answered` are the bytes already
  /// read from the client and the server.
  func start(preamble: [UInt8] = [], heard: [UInt8] = [], answered: [UInt8] = []) {
    up.held = preamble + heard
    up.moved = UInt64(heard.count)
    down.held = client.greeting + answered
    down.moved = UInt64(answered.count)
    hasServerSpokenLast = !answered.isEmpty
    client.observer = self
    server.observer = self
    pump()
  }

  func endReady(_ end: any TCPEnd) { pump() }

  func turnEnded() { pump() }

  private func pump() {
    guard !isOver else { return }
    guard !isPumping else {
      mustPumpAgain = true
      return
    }
    isPumping = true
    let before = (up: up.moved, down: down.moved)
    var budget = ProxyLimits.relayBytesPerTurn
    repeat {
      mustPumpAgain = false
      pump(up, &budget)
      if !isOver { pump(down, &budget) }
    } while mustPumpAgain && !isOver && budget > 0
    isPumping = false
    guard !isOver else { return }
    client.flush()
    server.flush()
    if (up.moved, down.moved) != before {
      hasServerSpokenLast = down.moved != before.down
      observer?.relayMoved(bytesFromServer: down.moved)
    }
    if failure != nil {
      awaitDelivery()
    } else if up.isDone && down.isDone {
      end(.finished)
    } else if up.isDone != down.isDone, timer == .none {
      timer = worker.loop.schedule(after: ProxyLimits.halfCloseProbeDelay, self)
    }
    // Yield, but schedule a continuation: edge-triggered epoll will not report bytes that are already waiting.
    if budget <= 0 { worker.loop.atEndOfTurn(self) }
  }

  func timerFired(_ token: TimerToken) {
    guard failure == nil else { return pump() }
    // Connection tracking forgets a half-closed connection after 60 silent seconds, and a later reply would be lost with it.
    for case let descriptor? in [client.plainDescriptor, server.plainDescriptor] {
      DefaultKeepAlive.start(onHalfClosed: descriptor)
    }
  }

  // MARK: One direction

  private func pump(_ flow: Flow, _ budget: inout Int) {
    while budget > 0, !flow.isDone, !isOver {
      switch step(flow, &budget) {
      case .moved: continue
      case .waits:
        // The source is not read while the sink is full, so check it for a failure explicitly.
        if flow.isBulk || !flow.held.isEmpty, flow.source.isBroken { fail(sourceOf: flow, EPIPE) }
        return
      case .sourceFailed(let code):
        flow.isDone = true
        fail(sourceOf: flow, code)
      case .sinkFailed(let code): fail(sourceOf: opposite(of: flow), code)
      }
    }
  }

  private func opposite(of flow: Flow) -> Flow { flow === up ? down : up }

  /// Takes one step in one direction: writes held bytes first, then passes on the source's end, or else reads more.
  private func step(_ flow: Flow, _ budget: inout Int) -> Progress {
    if !flow.held.isEmpty { return drain(flow) }
    if flow.sourceEnded {
      if flow === down, !up.sourceEnded, !flow.discards { hasServerEndedFirst = true }
      // A socket reports a reset once, and then reads as EOF. EPIPE means that its FIN came first.
      let isOrderly = !flow.discards && (failure?.code ?? EPIPE) == EPIPE
      if isOrderly {
        guard flow.sink.endWriting() else { return .waits }
      }
      flow.isDone = true
      return .moved
    }
    return maySplice(flow) ? splice(flow, &budget) : copy(flow, &budget)
  }

  /// Writes what is held until all of it is out.
  private func drain(_ flow: Flow) -> Progress {
    while flow.heldAt < flow.held.count {
      let result = flow.held.withUnsafeBytes { flow.sink.write(UnsafeRawBufferPointer(rebasing: $0[flow.heldAt...])) }
      switch result {
      case .bytes(let count): flow.heldAt += count
      case .wouldBlock: return .waits
      case .endOfStream: return .sinkFailed(EPIPE)
      case .failed(let code): return .sinkFailed(code)
      }
    }
    flow.held = []
    flow.heldAt = 0
    return .moved
  }

  /// Reads into the worker's scratch memory and writes from there; only what is not taken at once is kept.
  private func copy(_ flow: Flow, _ budget: inout Int) -> Progress {
    // In a bulk transfer, the next bytes wait in the kernel rather than in a copy.
    if flow.isBulk, !flow.sink.askForRoom() { return .waits }
    if let bytes = flow.source.takeArriving() { return pass(flow, bytes, &budget) }
    if flow.isBulk, let progress = copyDirectly(flow, &budget) { return progress }
    let scratch = worker.buffers.relayScratch
    var count = 0
    // TLS returns one record for each read, so gather several into one write.
    repeat {
      switch flow.source.read(into: UnsafeMutableRawBufferPointer(rebasing: scratch[count...])) {
      case .bytes(let read): count += read
      case .wouldBlock:
        if count == 0 { return .waits }
        return pass(flow, UnsafeRawBufferPointer(rebasing: scratch[..<count]), &budget)
      case .endOfStream:
        flow.sourceEnded = true
        return count == 0 ? .moved : pass(flow, UnsafeRawBufferPointer(rebasing: scratch[..<count]), &budget)
      case .failed(let code):
        // Deliver the bytes read before the error first; the next read fails again.
        if count == 0 { return .sourceFailed(code) }
        return pass(flow, UnsafeRawBufferPointer(rebasing: scratch[..<count]), &budget)
      }
    } while count < scratch.count && flow.source.hasMore
    return pass(flow, UnsafeRawBufferPointer(rebasing: scratch[..<count]), &budget)
  }

  /// Nil if the bytes have to pass the scratch memory.
  private func copyDirectly(_ flow: Flow, _ budget: inout Int) -> Progress? {
    guard !flow.discards, flow.source.plainDescriptor != nil, let read = flow.sink.write(from: flow.source) else { return nil }
    switch read {
    case .bytes(let count):
      budget -= count
      flow.count(read: count)
    case .wouldBlock: return .waits
    case .endOfStream: flow.sourceEnded = true
    case .failed(let code): return .sourceFailed(code)
    }
    return .moved
  }

  private func pass(_ flow: Flow, _ bytes: UnsafeRawBufferPointer, _ budget: inout Int) -> Progress {
    budget -= bytes.count
    if flow.discards { return .moved }
    flow.count(read: bytes.count)
    var rest = bytes
    while !rest.isEmpty {
      switch flow.sink.write(rest) {
      case .bytes(let count): rest = UnsafeRawBufferPointer(rebasing: rest[count...])
      case .wouldBlock:
        flow.held = Array(rest)
        return .waits
      case .endOfStream: return .sinkFailed(EPIPE)
      case .failed(let code): return .sinkFailed(code)
      }
    }
    return .moved
  }

  // MARK: Inside the kernel

  /// A bulk transfer between two plaintext sockets can stay in the kernel.
  private func maySplice(_ flow: Flow) -> Bool {
    if flow.pipe != nil { return true }
    return !flow.mustCopy && flow.isBulk && flow.source.plainDescriptor != nil && flow.sink.plainDescriptor != nil
  }

  private func splice(_ flow: Flow, _ budget: inout Int) -> Progress {
    guard let from = flow.source.plainDescriptor, let to = flow.sink.plainDescriptor,
      let pipe = flow.pipe ?? worker.buffers.takePipe(within: worker.shared.overload.files)
    else {
      flow.mustCopy = true
      return .moved
    }
    flow.pipe = pipe
    if pipe.isEmpty, let stop = fill(pipe, flow, from: from, &budget) { return stop }
    while !pipe.isEmpty {
      switch pipe.drain(to: to) {
      case .bytes: continue
      case .wouldBlock: return .waits
      case .endOfStream: return .sinkFailed(EPIPE)
      case .failed(let code): return .sinkFailed(code)
      }
    }
    return .moved
  }

  /// Splices bytes into the pipe, and returns nil if any arrived. Otherwise the idle connection releases the pipe.
  private func fill(_ pipe: SplicePipe, _ flow: Flow, from source: Int32, _ budget: inout Int) -> Progress? {
    let result = pipe.fill(from: source)
    if case .bytes(let count) = result {
      flow.count(read: count)
      budget -= count
      return nil
    }
    flow.pipe = nil
    worker.buffers.give(pipe)
    switch result {
    // A splice also stops at the mark of urgent data, which only a read gets past.
    case .bytes, .wouldBlock, .endOfStream: return copy(flow, &budget)
    case .failed(EINVAL), .failed(ENOSYS): flow.mustCopy = true
    case .failed(let code): return .sourceFailed(code)
    }
    return .moved
  }

  // MARK: The end

  /// Notes that the source of `flow` has failed. Bytes towards it are discarded from now on, and its own are still delivered.
  private func fail(sourceOf flow: Flow, _ code: Int32) {
    guard !opposite(of: flow).discards else { return }
    opposite(of: flow).discard()
    failure = failure ?? Failure(flow: flow, code: code, deliveredAt: worker.loop.now)
    mustPumpAgain = true
  }

  /// Polls with back-off until the peer has acknowledged all bytes, because no event reports that.
  private func awaitDelivery() {
    guard var failure else { return }
    let flow = failure.flow
    let undelivered = flow.sink.undeliveredBytes
    let delivered = Int(clamping: flow.moved) - undelivered
    if exchange(&failure.delivered, with: delivered) != delivered { failure.deliveredAt = worker.loop.now }
    self.failure = failure
    let standstill = worker.loop.now - failure.deliveredAt
    let isDelivered = (flow.isDone && undelivered == 0) || flow.source is any DatagramEnd
    if isDelivered || flow.discards || flow.sink.isBroken || standstill >= ProxyLimits.deliveryAfterReset {
      return end(flow === up ? .clientFailed(failure.code) : .serverFailed(failure.code))
    }
    worker.loop.cancel(timer)
    timer = worker.loop.schedule(after: standstill / 4 + .milliseconds(2), self)
  }

  private func end(_ ending: Ending) {
    guard !isOver else { return }
    stop(abortively: ending != .finished)
    observer?.relayEnded(ending)
  }

  /// Closes both ends at once; the observer is not told.
  func stop(abortively: Bool) {
    isOver = true
    worker.loop.cancel(timer)
    client.close(abortively: abortively)
    server.close(abortively: abortively)
  }
}
