/// What the regular expressions of a change have cost so far.
struct PatternBudget {
  var instructions: Int = 0
  var refused: Int = 0
  var isOfStored: Bool = false
  /// Whether nobody waits for the result any more, so that nothing further needs to be compiled.
  var isAbandoned: @Sendable () -> Bool = { false }
}
