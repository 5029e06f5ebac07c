import Synchronization

/// Answers of all workers, handed on with the last of them.
final class WorkerAnswers<Answer: Sendable>: Sendable {
  private struct State {
    var answers: [Answer?]
    var asker: CheckedContinuation<[Answer], Never>?
  }

  private let state: Mutex<State>

  /// There is at least one worker.
  init(of count: Int, for continuation: CheckedContinuation<[Answer], Never>) {
    state = Mutex(State(answers: Array(repeating: nil, count: count), asker: continuation))
  }

  var isAwaited: Bool { state.withLock { $0.asker != nil } }

  /// Returns true for the last answer to a question that was given up.
  func add(_ answer: Answer, of worker: Int) -> Bool {
    state.withLock { state in
      state.answers[worker] = answer
      let known = state.answers.compactMap { $0 }
      guard known.count == state.answers.count else { return false }
      // A worker has to copy its counters while somebody else holds them.
      state.answers = []
      guard let asker = state.asker.take() else { return true }
      asker.resume(returning: known)
      return false
    }
  }

  /// Unless all have answered, calls `note` and hands on no answers.
  func giveUp(_ note: () -> Void) {
    state.withLock { state in
      guard let asker = state.asker.take() else { return }
      note()
      asker.resume(returning: [])
    }
  }
}
