import Inspection

/// The calls of one pair during a trial. Regressions are kept for each time step, so that one short burst cannot reject a change.
struct TriedCalls: Sendable {
  private(set) var answers = AnswerCounts()
  /// The regressions found in each of the last steps that had calls.
  private var worse: [[Regression]] = []

  mutating func add(step: AnswerCounts, beside usual: AnswerCounts) {
    guard step.total > 0 else { return }
    answers.add(step)
    worse = worse.suffix(TrialLimits.stepsMin - 1) + [Regression.allCases.filter { $0.isLarge(step, beside: usual) }]
  }

  /// The kinds of regression found in most of the last steps.
  var lasting: [Regression] { Regression.allCases.filter { kind in 2 * worse.count { $0.contains(kind) } > worse.count } }
}
