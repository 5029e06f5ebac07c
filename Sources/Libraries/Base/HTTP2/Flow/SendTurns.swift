/// The streams that have data to send and room in their windows, in the order of their turns. A turn is one frame, whatever
/// priority a client asks for, so a large response never holds up the others. Bulk streams wait for all the others.
struct SendTurns: Sendable {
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

  private var small: Queue = .init()
  private var bulk: Queue = .init()

  /// Streams that have closed meanwhile count, too.
  var count: Int { small.count + bulk.count }

  mutating func add(_ stream: Int32, isBulk: Bool) { isBulk ? bulk.streams.append(stream) : small.streams.append(stream) }

  mutating func take() -> Int32? { small.take() ?? bulk.take() }

  mutating func removeAll(where isGone: (Int32) -> Bool) {
    small.removeTaken()
    bulk.removeTaken()
    small.streams.removeAll(where: isGone)
    bulk.streams.removeAll(where: isGone)
  }
}
