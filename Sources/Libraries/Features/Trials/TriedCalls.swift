import Inspection

/// The calls of one pair during a trial. It knows in which of the last steps they were worse, so that no burst drops a change.
struct TriedCalls: Sendable {
  private(set) var answers: AnswerCounts = .init()
  /// Of the last steps with calls.
  private var worse: [[Regression]] = []

  mutating func add(step: AnswerCounts, beside usual: AnswerCounts) {
    guard step.total > 0 else { return }
    answers.add(step)
    worse = worse.suffix(TrialLimits.stepsMin - 1) + [Regression.allCases.filter { $0.isLarge(step, beside: usual) }]
  }

  /// The ways in which most of the last steps were worse.
  var lasting: [Regression] { Regression.allCases.filter { kind in 2 * worse.count { $0.contains(kind) } > worse.count } }
}
