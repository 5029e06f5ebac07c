import SnapshotModel

extension Fields {
  /// The regular expression of a field; nil when it is wrong, or one too many, which is reported.
  @discardableResult
  mutating func checkPattern(_ name: String, _ text: String) -> Pattern? {
    guard admitPattern(name, text) else { return nil }
    do throws(PatternError) { return try Pattern(text) } catch {
      self.error(name, error.reason)
      return nil
    }
  }

  /// Whether there is room to compile one more: a few bytes such as `\pL{6}` take milliseconds.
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
