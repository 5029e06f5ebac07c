import Primitives

/// Widens the window of a stream while it is what limits the stream, and narrows it again when the reader or the line is.
/// A window is both what a stream moves in a round trip and what a stalled reader makes the node hold.
struct WindowGrowth: Sendable {
  /// More than the kernel takes in for a reader that never reads.
  private static let stepBytes: Int = 8 << 20
  /// For the delays of the two hosts.
  private static let allowance: Duration = .milliseconds(5)
  /// A longer one was measured while the peer was busy.
  private static let roundTripMax: Duration = .milliseconds(300)

  private var earnedBytes: Int = 0
  private var updatedAt: Instant = .zero

  /// The window as a multiple of its first size.
  var factor: Int { 1 + earnedBytes / Self.stepBytes }

  /// Counts the bytes of one WINDOW_UPDATE, which changes `factor` by at most one.
  mutating func count(_ released: Int, at now: Instant, roundTrip: Duration, upTo factorMax: Int) {
    let trips = (now - updatedAt) / (min(roundTrip, Self.roundTripMax) * 1.25 + Self.allowance)
    // A slow reader's socket takes its bytes in quick bursts, so a pause counts by its length.
    let change = Int(min(Double(released) * max(1, trips), Double(Self.stepBytes)))
    earnedBytes = min(max(0, earnedBytes + (trips <= 1 ? change : -change)), factorMax * Self.stepBytes - 1)
    updatedAt = now
  }
}
