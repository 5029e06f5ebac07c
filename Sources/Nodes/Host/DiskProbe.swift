import Dispatch
import Synchronization

/// A question to a disk that may hang. It takes at most one thread, and none of those that the actors share.
final class DiskProbe<Value: Sendable>: Sendable {
  private struct State {
    var latest: Value?
    var askedAt: ContinuousClock.Instant?
  }

  /// `top` waits for a node's problems, and must not take the node for silent.
  private static var timeout: Duration { .milliseconds(250) }

  private let ask: @Sendable () -> Value?
  private let queue: DispatchQueue = .init(label: "disk probe")
  private let state: Mutex<State> = Mutex(State())

  init(_ ask: @escaping @Sendable () -> Value?) { self.ask = ask }

  /// The present answer, or the last one if the disk is slow.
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
