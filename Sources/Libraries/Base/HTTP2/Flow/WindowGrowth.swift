import Primitives

/// Grows a stream's window while it is the bottleneck, and shrinks it when the reader or the network is. The window bounds both
/// the bytes per round trip and the memory that a stalled reader ties up.
struct WindowGrowth: Sendable {
  /// The bytes needed for one growth step: more than the kernel buffers for a reader that never reads.
  private static let stepBytes: Int = 8 << 20
  /// Extra time per round trip for processing delays on both hosts.
  private static let allowance: Duration = .milliseconds(5)
  /// Caps the round-trip time, because a longer sample only means that the peer was busy.
  private static let roundTripMax: Duration = .milliseconds(300)

  private var earnedBytes: Int = 0
  private var updatedAt: Instant = .zero

  /// The window as a multiple of its first size.
  var factor: Int { 1 + earnedBytes / Self.stepBytes }

  /// Counts the bytes of one WINDOW_UPDATE, which changes `factor` by at most one.
  mutating func count(_ released: Int, at now: Instant, roundTrip: Duration, upTo factorMax: Int) {
    let tripTime: Duration = min(roundTrip, Self.roundTripMax) * 1.25 + Self.allowance
    let tripsSinceUpdate: Double = (now - updatedAt) / tripTime
    // Bytes that were read within one round trip earn growth, since only the window held them back. Slower ones take it away.
    let isWindowBottleneck: Bool = tripsSinceUpdate <= 1
    // A slow reader's socket accepts bytes in quick bursts, so weight each pause by its length.
    let change = Int(min(Double(released) * max(1, tripsSinceUpdate), Double(Self.stepBytes)))
    let earnedBytesMax: Int = factorMax * Self.stepBytes - 1
    earnedBytes = min(max(0, earnedBytes + (isWindowBottleneck ? change : -change)), earnedBytesMax)
    updatedAt = now
  }
}
