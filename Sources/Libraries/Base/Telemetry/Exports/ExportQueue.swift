import Primitives

/// Counts the telemetry items that were exported to one collector, and those that were lost.
public struct ExportCounts: Hashable, Sendable {
  public var sent: UInt64 = 0
  /// Items dropped from a full queue because the receiver was down or too slow.
  public var dropped: UInt64 = 0
  /// Items that the receiver rejected.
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

/// A FIFO queue of full batches for one receiver. It decides when to send each, and which to drop.
public struct ExportQueue: Sendable {
  public struct Batch: Sendable, Hashable {
    public var bytes: [UInt8]
    /// The number of spans, log records or metric series in the batch.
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
  /// Whether the last export attempt failed.
  public private(set) var isFailing = false

  public init() {}

  public var isEmpty: Bool { waiting.isEmpty && underWay == 0 }
  /// Whether exports are failing and no attempt is currently in flight.
  public var isStuck: Bool { isFailing && underWay == 0 }
  public var hasWaiting: Bool { !waiting.isEmpty }

  public mutating func add(_ batch: Batch) {
    waiting.append(batch)
    byteCount += batch.bytes.count
  }

  /// Drops the oldest queued batch. Returns false if the queue is empty.
  public mutating func dropOldest() -> Bool {
    guard !waiting.isEmpty else { return false }
    let batch = waiting.removeFirst()
    byteCount -= batch.bytes.count
    counts.dropped += UInt64(batch.count)
    return true
  }

  /// Returns the next batch to send, or nil if there is none or during backoff. A failing receiver gets one at a time.
  public mutating func next(at now: Instant) -> Batch? {
    guard !waiting.isEmpty, now >= pausedUntil, underWay < (isFailing ? 1 : TelemetryLimits.exportsAtOnce) else { return nil }
    underWay += 1
    let batch = waiting.removeFirst()
    byteCount -= batch.bytes.count
    return batch
  }

  /// When the backoff ends and `next` may return a batch again.
  public var retriesAt: Instant? { waiting.isEmpty || underWay > 0 ? nil : pausedUntil }

  /// Takes the result of sending a batch from `next`. A batch that is to be tried again returns to the front of the queue.
  public mutating func ended(_ batch: Batch, _ verdict: ExportVerdict, at now: Instant, random: inout SeededGenerator) {
    underWay -= 1
    switch verdict {
    case .taken, .refused: counts.add(batch.count, with: verdict)
    case .later(let asked):
      waiting.insert(batch, at: 0)
      byteCount += batch.bytes.count
      // Extend the backoff only once: other in-flight batches fail for the same reason.
      if now >= pausedUntil || backoff.isReset {
        // Add jitter, so that workers and nodes do not all retry at once.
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
