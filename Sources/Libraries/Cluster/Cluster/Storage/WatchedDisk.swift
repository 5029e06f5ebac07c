import Consensus
import Networking
import Primitives

/// Hands the writes of the Raft log to the storage thread, and times them. Confined to the control loop.
final class WatchedDisk {
  typealias Completion = ((any Error)?) -> Void

  private(set) var watch = DiskWatch()
  private let loop: EventLoop
  private let storage: NodeStorage
  /// The pending writes, in the order in which the storage thread runs them.
  private var waiting: [(since: Instant, completion: Completion)] = []
  private var lastEnd: Instant = .zero

  init(_ storage: NodeStorage, on loop: EventLoop) {
    self.storage = storage
    self.loop = loop
  }

  func write(_ persistence: Persistence, completion: @escaping Completion) {
    storage.write(persistence, completion: timed(completion))
  }

  func probeIfDue(isVoter: Bool, completion: @escaping Completion) {
    guard watch.isProbeDue(isVoter: isVoter, at: EventLoop.monotonicNow()) else { return }
    storage.probe(writing: watch.isSuspect, completion: timed(completion))
  }

  private func timed(_ completion: @escaping Completion) -> @Sendable ((any Error)?) -> Void {
    let now = EventLoop.monotonicNow()
    watch.began(at: now)
    waiting.append((now, completion))
    let disk = LoopBound(self, on: loop)
    return { error in
      let end = EventLoop.monotonicNow()
      disk.loop.post { disk.value.ended(at: end, error) }
    }
  }

  private func ended(at end: Instant, _ error: (any Error)?) {
    let (since, completion) = waiting.removeFirst()
    watch.ended(after: end - max(since, lastEnd), at: end)
    lastEnd = end
    completion(error)
  }
}
