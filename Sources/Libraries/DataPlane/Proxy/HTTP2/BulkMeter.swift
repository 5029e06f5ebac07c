import Primitives

/// Recognises a stream that keeps its connection busy, such as a download. A small call on the same TCP connection would wait
/// behind everything that the kernel holds of it.
struct BulkMeter: Sendable {
  /// A bulk stream moves this much within `interval`: 256 kbit/s or more.
  private static let stepBytes: Int = 32 << 10
  static let interval: Duration = .seconds(1)
  /// The minimum duration of a bulk stream. A shorter transfer does not justify opening another connection.
  private static let durationMin: Duration = .milliseconds(250)

  private var bytes: Int = 0
  /// When the stream last completed `stepBytes`, and when it first did so in the current unbroken run.
  private var lastStep: Instant?
  private var firstStep: Instant = Instant.zero

  /// Counts body bytes in either direction. Returns true when a bulk stream has moved another `stepBytes`.
  @inline(__always) mutating func count(_ moved: Int, at now: @autoclosure () -> Instant) -> Bool {
    bytes &+= moved
    return bytes >= Self.stepBytes && step(at: now())
  }

  private mutating func step(at now: Instant) -> Bool {
    if lastStep.map({ now - $0 > Self.interval }) ?? true { firstStep = now }
    bytes = 0
    lastStep = now
    return now - firstStep >= Self.durationMin
  }
}
