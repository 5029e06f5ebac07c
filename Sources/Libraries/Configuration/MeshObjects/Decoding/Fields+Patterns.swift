import SnapshotModel

extension Fields {
  /// Compiles a field's regular expression. Reports an error and returns nil if it is invalid or over the budget.
  @discardableResult
  mutating func checkPattern(_ name: String, _ text: String) -> Pattern? {
    guard admitPattern(name, text) else { return nil }
    do throws(PatternError) { return try Pattern(text) } catch {
      self.error(name, error.reason)
      return nil
    }
  }

  /// Whether the regex budget allows compiling another pattern. Even a short one such as `\pL{6}` takes milliseconds.
  mutating func admitPattern(_ name: String, _ text: String) -> Bool {
    report.patternInstructions += Pattern.instructions(estimatedFor: text)
    if report.patternInstructions <= BudgetLimits.patternInstructionsMax { return true }
    report.errorUnlessStored(
      path / name,
      "the regular expressions of this source compile to more than \(BudgetLimits.patternInstructionsMax) instructions",
      hint: "use smaller counts in {n,m}, and fewer Unicode classes")
    return false
  }
}
