import Primitives

/// Debounces compilation: a single change is compiled at once, and a burst of changes is compiled together.
///
/// On every node, each snapshot costs a compilation and an event loop turn of every worker. Istio delays every push by 100 ms
/// to see whether a burst has ended. Here a snapshot is delayed only if it closely follows another snapshot.
struct PublicationDebounce {
  /// The least time between the beginnings of two snapshots. Snapshots that take longer follow each other at once.
  static let interval: Duration = .milliseconds(5)
  /// While revisions come faster than snapshots, the interval doubles up to this. It bounds how late a burst makes other changes.
  static let intervalMax: Duration = .milliseconds(40)

  private var next: Instant?
  private var present: Duration = Self.interval

  /// How long the next snapshot has to wait.
  func pause(at now: Instant) -> Duration { next.map { max(.zero, $0 - now) } ?? .zero }

  /// Notes that a snapshot has begun.
  ///
  /// - Parameter revisions: how many revisions are new in this snapshot. More than one means a burst, which a client that waits for
  ///   each of its changes never causes.
  mutating func began(at now: Instant, revisions: Int = 1) {
    present = revisions > 1 ? min(present * 2, Self.intervalMax) : Self.interval
    next = now + present
  }
}
