import SnapshotModel

extension Fields {
  /// Compiles a field's regular expression. Reports an error and returns nil if it is invalid or over the budget.
  mutating func checkPattern(_ name: String, _ text: String) -> Pattern? {
    admitPattern(name, text) ? compile(text, at: name.isEmpty ? path : path / name) : nil
  }

  /// Checks an expression of which the object keeps only the text. A stored one has passed this, and is decoded many times.
  mutating func checkPatternText(_ name: String, _ text: String, at place: FieldPath? = nil) {
    guard admitPattern(name, text), !report.isStored else { return }
    _ = compile(text, at: place ?? path / name)
  }

  /// Whether the regex budget allows compiling another pattern. Even a short one such as `\pL{6}` takes milliseconds.
  mutating func admitPattern(_ name: String, _ text: String) -> Bool {
    let isStored: Bool = report.isStored || report.patterns.isOfStored
    let limit: Int = isStored ? BudgetLimits.storedPatternInstructionsMax : BudgetLimits.patternInstructionsMax
    let wasWithinLimit: Bool = report.patterns.instructions <= limit
    report.patterns.instructions += Pattern.instructions(estimatedFor: text)
    let hasFailedEnough: Bool = !isStored && report.patterns.refused >= BudgetLimits.refusedPatternsMax
    // An object with an unchecked expression must have an error, and one is enough.
    if hasFailedEnough || report.patterns.isAbandoned() {
      if !report.hasErrors { error(name, "not checked, because of the errors before it") }
      return false
    }
    if report.patterns.instructions <= limit { return true }
    guard wasWithinLimit || !report.hasErrors else { return false }
    report.errorUnlessStored(
      path / name, "the regular expressions of this change compile to more than \(limit) instructions",
      hint: "use smaller counts in {n,m} and fewer Unicode classes, or apply the objects in several changes")
    return false
  }

  private mutating func compile(_ text: String, at place: FieldPath) -> Pattern? {
    do throws(PatternError) { return try Pattern(text) } catch {
      report.patterns.refused += 1
      report.error(place, error.reason)
      return nil
    }
  }
}
