/// A round-robin queue of the streams that have data and window. Each sends one frame at a time, regardless of client priorities,
/// so a large response never blocks the others. Bulk streams go last.
struct WriteScheduler: Sendable {
  private struct Queue: Sendable {
    var streams: [Int32] = []
    var next: Int = 0

    var count: Int { streams.count - next }

    mutating func take() -> Int32? {
      guard count > 0 else { return nil }
      let stream = streams[next]
      next += 1
      if next >= 256, next >= count { removeTaken() }
      return stream
    }

    mutating func removeTaken() {
      streams.removeFirst(next)
      next = 0
    }
  }

  private var small = Queue()
  private var bulk = Queue()

  /// The number of queued streams, including any that have closed since they were queued.
  var count: Int { small.count + bulk.count }

  mutating func add(_ stream: Int32, isBulk: Bool) {
    if isBulk { bulk.streams.append(stream) } else { small.streams.append(stream) }
  }

  mutating func take() -> Int32? { small.take() ?? bulk.take() }

  mutating func removeAll(where isGone: (Int32) -> Bool) {
    small.removeTaken()
    bulk.removeTaken()
    small.streams.removeAll(where: isGone)
    bulk.streams.removeAll(where: isGone)
  }
}
