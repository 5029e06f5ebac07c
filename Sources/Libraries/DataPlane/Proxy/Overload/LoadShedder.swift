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
    return false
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

  /// One worker watches memory for all.
  func watchMemory() {
    let level = worker.overload.measured(memoryBytes: MemoryGauge.usedBytes(), groupPercent: MemoryGauge.fullestGroup())
    if level > .normal { evictIdle() }
    let isAtRest: Bool = level == .normal && worker.overload.connectionCount == 0
    worker.loop.schedule(after: isAtRest ? OverloadLimits.restingInterval : OverloadLimits.interval) { [worker] in
      worker.shedder.watchMemory()
    }
  }
}
