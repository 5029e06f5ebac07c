import Testing

/// An assignment of tuples hides which value goes where.
@Suite struct PlainCodeTests {
  @Test func `values are assigned one at a time`() {
    for file in SourceTree.files where file.path.hasPrefix("Sources/") {
      for (number, text) in file.code where text.utf8.contains(UInt8(ascii: "=")) {
        if Self.assignsTuple(text) { Issue.record("\(file.path):\(number): write one statement for each value, or use swap") }
      }
    }
  }

  @Test(arguments: [
    ("(a, b) = (1, 2)", true), ("init() { (self.a, b[f(c)]) = (", true), ("let (a, b): (Int, Int) = (1, 2)", true),
    ("case .x: (a, b) = try (f(), g())", true), ("let (a, b) = pair()", false), ("var size: (a: Int, b: Int) = (0, 0)", false),
    ("if case .x(let a, let b) = (c ?? d) {", false), ("var size: (Int, Int) = (0, 0)", false),
  ])
  func `tuple assignments are recognised`(line: String, isOne: Bool) { #expect(Self.assignsTuple(line[...]) == isOne) }

  private static func assignsTuple(_ line: Substring) -> Bool {
    guard let (left, right) = sides(of: line), left.hasSuffix(")"), right.hasPrefix("(") else { return false }
    return left.contains(#/(^ *|\{ | in |let |var |return |(case .*|default): )\([^:]*, /#)
      && right.contains(#/^\(([^()]|\(.*\))*, |^\($/#)
  }

  /// The text before and after the line's first assignment, without a `try`.
  private static func sides(of line: Substring) -> (Substring, Substring)? {
    guard let sign = line.firstRange(of: " = ") else { return nil }
    let right = line[sign.upperBound...]
    return (line[..<sign.lowerBound], right.hasPrefix("try ") ? right.dropFirst(4) : right)
  }
}
