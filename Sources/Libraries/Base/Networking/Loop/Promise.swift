import Synchronization

/// A result that one task awaits. The first value to be set wins.
public final class Promise<Answer: Sendable>: Sendable {
  private enum State {
    case open(CheckedContinuation<Answer, Never>?)
    case settled(Answer)
  }
  private let state = Mutex(State.open(nil))

  public init() {}

  public func wait(with continuation: CheckedContinuation<Answer, Never>) {
    let early = state.withLock { state -> Answer? in
      if case .settled(let answer) = state { return answer }
      state = .open(continuation)
      return nil
    }
    if let early { continuation.resume(returning: early) }
  }

  public func settle(_ answer: Answer) {
    let waiting = state.withLock { state -> CheckedContinuation<Answer, Never>? in
      guard case .open(let continuation) = state else { return nil }
      state = .settled(answer)
      return continuation
    }
    waiting?.resume(returning: answer)
  }

  public var isSettled: Bool { state.withLock { if case .settled = $0 { true } else { false } } }
}
