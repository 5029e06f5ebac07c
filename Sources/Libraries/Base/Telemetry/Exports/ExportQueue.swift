import Primitives

/// Items that have gone to one receiver, and those that have not.
public struct ExportCounts: Hashable, Sendable {
  public var sent: UInt64 = 0
  /// For want of room, as the receiver was away or too slow.
  public var dropped: UInt64 = 0
  /// The receiver would not have them.
  public var refused: UInt64 = 0

  public init() {}

  public mutating func add(_ other: ExportCounts) {
    sent &+= other.sent
    dropped &+= other.dropped
    refused &+= other.refused
  }

  /// Counts items that are not sent again.
  public mutating func add(_ count: Int, with verdict: ExportVerdict) {
    switch verdict {
    case .taken(let rejected):
      refused += UInt64(min(rejected, count))
      sent += UInt64(max(0, count - rejected))
    case .refused: refused += UInt64(count)
    case .later: dropped += UInt64(count)
    }
  }
}

/// The batches of one receiver that are full, from the oldest: which of them is sent when, and which is dropped.
public struct ExportQueue: Sendable {
  public struct Batch: Sendable, Hashable {
    public var bytes: [UInt8]
    /// Spans, records or series.
    public var count: Int

    public init(_ bytes: [UInt8], count: Int) {
      self.bytes = bytes
      self.count = count
    }
  }

  private var waiting: [Batch] = []
  private var underWay = 0
  private var backoff = TelemetryLimits.exportBackoff
  private var pausedUntil = Instant.zero
  /// The bytes in `waiting`.
  public private(set) var byteCount = 0
  public private(set) var counts = ExportCounts()
  /// The receiver took nothing the last time.
  public private(set) var isFailing = false

  public init() {}

  public var isEmpty: Bool { waiting.isEmpty && underWay == 0 }
  /// The queue waits for a receiver that accepts nothing.
  public var isStuck: Bool { isFailing && underWay == 0 }
  public var hasWaiting: Bool { !waiting.isEmpty }

  public mutating func add(_ batch: Batch) {
    waiting.append(batch)
    byteCount += batch.bytes.count
  }

  /// Makes room; false when nothing waits.
  public mutating func dropOldest() -> Bool {
    guard !waiting.isEmpty else { return false }
    let batch = waiting.removeFirst()
    byteCount -= batch.bytes.count
    counts.dropped += UInt64(batch.count)
    return true
  }

  /// The batch to send now; nil where there is none, or its receiver is left alone for now. A receiver that has failed is tried with
  /// one.
  public mutating func next(at now: Instant) -> Batch? {
    guard !waiting.isEmpty, now >= pausedUntil, underWay < (isFailing ? 1 : TelemetryLimits.exportsAtOnce) else { return nil }
    underWay += 1
    let batch = waiting.removeFirst()
    byteCount -= batch.bytes.count
    return batch
  }

  /// When `next` may have one again, where it had none for now.
  public var retriesAt: Instant? { waiting.isEmpty || underWay > 0 ? nil : pausedUntil }

  public mutating func ended(_ batch: Batch, _ verdict: ExportVerdict, at now: Instant, random: inout SeededGenerator) {
    underWay -= 1
    switch verdict {
    case .taken, .refused: counts.add(batch.count, with: verdict)
    case .later(let asked):
      waiting.insert(batch, at: 0)
      byteCount += batch.bytes.count
      // Others that were under way fail for the same reason.
      if now >= pausedUntil || backoff.isReset {
        // Workers and nodes do not all come back at once.
        pausedUntil = now + max(asked ?? .zero, random.jittered(backoff.next()))
      }
      isFailing = true
      return
    }
    isFailing = false
    backoff.reset()
    pausedUntil = now
  }

  /// Ends the backoff, so that the remaining batches get a last attempt.
  public mutating func retryNow() { pausedUntil = .zero }
}
