import Dispatch
import Synchronization

/// Runs a disk query that may hang. It uses at most one thread, and none from the actors' shared pool.
final class DiskProbe<Value: Sendable>: Sendable {
  private struct State {
    var latest: Value?
    var askedAt: ContinuousClock.Instant?
  }

  /// Short, since `top` waits for a node's problems and must not consider the node unresponsive.
  private static var timeout: Duration { .milliseconds(250) }

  private let ask: @Sendable () -> Value?
  private let queue = DispatchQueue(label: "disk probe")
  private let state: Mutex<State> = Mutex(State())

  init(_ ask: @escaping @Sendable () -> Value?) { self.ask = ask }

  /// The current result, or the previous one if the disk is slow.
  var value: Value? {
    get async {
      let askedAt = state.withLock { state in
        if state.askedAt == nil { queue.async { self.answer() } }
        let at = state.askedAt ?? .now
        state.askedAt = at
        return at
      }
      while state.withLock({ $0.askedAt == askedAt }), askedAt.duration(to: .now) < Self.timeout, !Task.isCancelled {
        try? await Task.sleep(for: .milliseconds(1))
      }
      return state.withLock { $0.latest }
    }
  }

  private func answer() {
    let value = ask()
    state.withLock { $0 = State(latest: value) }
  }
}
