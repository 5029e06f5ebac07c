import Glibc
import Networking
import Primitives

extension ClientConnection {
  /// By default, a connection is never evicted.
  var evictableSince: Instant? { nil }
  var requestsUnderWay: Int { 0 }
  func exchanges(where isWanted: (Exchange) -> Bool) -> [Exchange] { [] }
  var isFlow: Bool { false }
  var backlogs: [Backlog] { [] }
}

/// Decides which clients a worker takes, and which idle connections and stalled streams it ends for them.
final class LoadShedder {
  private unowned let worker: Worker
  private var evictionAllowedAt = Instant.zero
  private var isEvictionDue: Bool = false
  private var sockets = SocketMemory()

  init(of worker: Worker) { self.worker = worker }

  /// Whether to accept a new client. When the node is full, the longest-idle clients are evicted (slowloris).
  func admits(_ peer: SocketAddress, descriptor: Int32) -> Bool {
    if worker.shared.overload.isNearlyFull { evictIdle() }
    var admission = worker.shared.overload.admission(from: peer.ip, descriptor: descriptor)
    if admission == .full {
      evictIdle()
      admission = worker.shared.overload.admission(from: peer.ip, descriptor: descriptor)
    }
    if admission == .admitted { return true }
    worker.counters.connectionsRefused += 1
    if !worker.shared.overload.files.admits(descriptor) { noteShortage() }
    return false
  }

  /// Checks an upstream socket against the descriptor budget, so that client traffic never uses the node's reserve.
  func budgeted(_ socket: consuming Socket) throws(SystemError) -> Socket {
    guard worker.shared.overload.files.admits(upstream: socket.descriptor) else {
      lacksFiles()
      throw SystemError("connect", code: EMFILE)
    }
    return socket
  }

  /// Evicts idle connections later rather than now, because the caller may be using one.
  private func lacksFiles() {
    guard !exchange(&isEvictionDue, with: true) else { return }
    noteShortage()
    worker.loop.schedule(after: .zero) { [worker] in
      worker.shedder.isEvictionDue = false
      worker.shedder.evictIdle()
    }
  }

  private func noteShortage() {
    if worker.shared.overload.files.noteShortage(at: worker.loop.now) { worker.state.options.ranOutOfFiles?() }
  }

  /// Closes a fraction of the idle downstream and upstream connections, longest idle first.
  func evictIdle() {
    guard worker.loop.now >= evictionAllowedAt else { return }
    for connection in worker.upstreams.takeOldest(part: OverloadLimits.evictionShare) { connection.close() }
    var idle: [(since: Instant, connection: any ClientConnection)] = []
    for connection in worker.connections.all {
      if let since = connection.evictableSince { idle.append((since, connection)) }
    }
    guard !idle.isEmpty else {
      evictionAllowedAt = worker.loop.now + OverloadLimits.evictionPause
      return
    }
    idle.sort { $0.since < $1.since }
    for (_, connection) in idle.prefix(max(1, idle.count / OverloadLimits.evictionShare)) {
      worker.counters.connectionsEvicted += 1
      connection.close()
    }
  }

  private func dropStalled() {
    let allowed = worker.state.options.overload.bytesForBacklogs(workers: worker.group.count)
    let surplus = Backlog.surplus(
      of: worker.connections.all.flatMap(\.backlogs), allowed: allowed, at: worker.shared.overload.level)
    guard !surplus.isEmpty else { return }
    for backlog in surplus { backlog.drop() }
    worker.counters.streamsDropped += UInt64(surplus.count)
    noteExhaustedMemory()
    // Return free pages to the kernel, because the memory gauge counts them as resident.
    Allocator.returnFreePages()
  }

  private func noteExhaustedMemory() {
    if worker.shared.overload.noteExhaustedMemory(at: worker.loop.now) { worker.state.options.ranOutOfMemory?() }
  }

  private func onAllWorkers(_ act: @escaping @Sendable (LoadShedder) -> Void) {
    for peer in worker.group.members { peer.loop.post { act(peer.value.shedder) } }
  }

  private func measureMemory() -> OverloadManager.Level {
    let resident = MemoryGauge.residentBytes()
    let room = worker.state.options.overload.memoryBytes / 100 * OverloadLimits.strainPercent - resident
    let used = resident + sockets.bytes(within: room, clock: EventLoop.monotonicNow)
    return worker.shared.overload.measured(memoryBytes: used, groupPercent: MemoryGauge.fullestGroup())
  }

  /// Monitors memory and file descriptors. One worker thread does this for the whole node.
  func watchHost() {
    worker.shared.overload.use(worker.state.options.overload)
    if !worker.shared.overload.files.measure() { onAllWorkers { $0.lacksFiles() } }
    let level = measureMemory()
    if level >= .overloaded { noteExhaustedMemory() }
    var interval = worker.shared.overload.connectionCount == 0 ? OverloadLimits.restingInterval : OverloadLimits.interval
    if level > .normal {
      onAllWorkers { $0.dropStalled() }
      evictIdle()
      interval = OverloadLimits.strainedInterval
    }
    worker.loop.schedule(after: interval) { [worker] in worker.shedder.watchHost() }
  }
}
