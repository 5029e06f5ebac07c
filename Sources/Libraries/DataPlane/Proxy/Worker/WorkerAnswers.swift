import Synchronization

/// Collects a result from each worker, and resumes the caller when the last arrives.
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

  /// Returns true for the last result of a query that has already timed out.
  func add(_ answer: Answer, of worker: Int) -> Bool {
    state.withLock { state in
      state.answers[worker] = answer
      let known = state.answers.compactMap { $0 }
      guard known.count == state.answers.count else { return false }
      // Release the results, or the workers' counters would be copied on their next write.
      state.answers = []
      guard let asker = state.asker.take() else { return true }
      asker.resume(returning: known)
      return false
    }
  }

  /// Times out the query: unless all workers have responded, calls `note` and returns no results.
  func giveUp(_ note: () -> Void) {
    state.withLock { state in
      guard let asker = state.asker.take() else { return }
      note()
      asker.resume(returning: [])
    }
  }
}
