import Glibc
import Networking
import Primitives

extension ClientConnection {
  /// Connections that do not tell are not closed to make room.
  var evictableSince: Instant? { nil }
  var requestsUnderWay: Int { 0 }
  var exchanges: [Exchange] { [] }
  var isFlow: Bool { false }
}

/// Decides which clients a worker takes, and which idle ones it closes for them.
final class LoadShedder {
  private unowned let worker: Worker
  private var evictionAllowedAt = Instant.zero
  private var isEvictionDue: Bool = false

  init(of worker: Worker) { self.worker = worker }

  /// Whether a new client is taken. When the node is full, clients that have been idle longest make room (slowloris).
  func admits(_ peer: SocketAddress, descriptor: Int32) -> Bool {
    if worker.overload.isNearlyFull { evictIdle() }
    var admission = worker.overload.admission(from: peer.ip, descriptor: descriptor)
    if admission == .full {
      evictIdle()
      admission = worker.overload.admission(from: peer.ip, descriptor: descriptor)
    }
    if admission == .admitted { return true }
    worker.counters.connectionsRefused += 1
    if !worker.overload.files.admits(descriptor) { noteShortage() }
    return false
  }

  /// Every socket that the proxy opens for a client passes here, so that none keeps a descriptor of the node's reserve.
  func budgeted(_ socket: consuming Socket) throws(SystemError) -> Socket {
    guard worker.overload.files.admits(upstream: socket.descriptor) else {
      lacksFiles()
      throw SystemError("connect", code: EMFILE)
    }
    return socket
  }

  /// Idle connections make room, but not at once: the caller may be working on one.
  private func lacksFiles() {
    guard !exchange(&isEvictionDue, with: true) else { return }
    noteShortage()
    worker.loop.schedule(after: .zero) { [worker] in
      worker.shedder.isEvictionDue = false
      worker.shedder.evictIdle()
    }
  }

  private func noteShortage() {
    if worker.overload.files.noteShortage(at: worker.loop.now) { worker.state.options.ranOutOfFiles?() }
  }

  /// Closes a share of the connections that are idle, those first that have been so longest, on both sides.
  func evictIdle() {
    guard worker.loop.now >= evictionAllowedAt else { return }
    for connection in worker.upstreams.takeOldest(part: OverloadLimits.evictionShare) { connection.close() }
    var idle: [(since: Instant, connection: any ClientConnection)] = []
    for connection in worker.clientConnections {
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

  /// One worker watches memory and descriptors for all.
  func watchHost() {
    worker.overload.use(worker.state.options.overload)
    if !worker.overload.files.measure() {
      for peer in (0..<worker.workerCount).compactMap(worker.peer) { peer.loop.post { peer.value.shedder.lacksFiles() } }
    }
    let level = worker.overload.measured(memoryBytes: MemoryGauge.usedBytes(), groupPercent: MemoryGauge.fullestGroup())
    if level > .normal { evictIdle() }
    let isAtRest: Bool = level == .normal && worker.overload.connectionCount == 0
    worker.loop.schedule(after: isAtRest ? OverloadLimits.restingInterval : OverloadLimits.interval) { [worker] in
      worker.shedder.watchHost()
    }
  }
}
