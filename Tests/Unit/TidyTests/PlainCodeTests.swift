import Testing

/// Two habits that make the source hard to read.
@Suite struct PlainCodeTests {
  @Test func `values are assigned one at a time, and a declaration names its type once`() {
    for file in SourceTree.files where file.path.hasPrefix("Sources/") {
      for (number, text) in file.code where text.utf8.contains(UInt8(ascii: "=")) {
        if Self.assignsTuple(text) { Issue.record("\(file.path):\(number): write one statement for each value, or use swap") }
        if Self.repeatsType(text) {
          Issue.record("\(file.path):\(number): leave out the type of a local value, or write .init")
        }
      }
    }
  }

  @Test(arguments: [
    ("(a, b) = (1, 2)", true), ("init() { (self.a, b[f(c)]) = (", true), ("let (a, b): (Int, Int) = (1, 2)", true),
    ("case .x: (a, b) = try (f(), g())", true), ("let (a, b) = pair()", false), ("var size: (a: Int, b: Int) = (0, 0)", false),
    ("if case .x(let a, let b) = (c ?? d) {", false), ("var size: (Int, Int) = (0, 0)", false),
  ])
  func `tuple assignments are recognised`(line: String, isOne: Bool) { #expect(Self.assignsTuple(line[...]) == isOne) }

  @Test(arguments: [
    ("let a: [Int] = [Int]()", true), ("var a: T = try T(b)", true), ("var a: T? = T(b)", false), ("var a: T = .init()", false),
  ])
  func `repeated types are recognised`(line: String, isOne: Bool) { #expect(Self.repeatsType(line[...]) == isOne) }

  private static func assignsTuple(_ line: Substring) -> Bool {
    guard let (left, right) = sides(of: line), left.hasSuffix(")"), right.hasPrefix("(") else { return false }
    return left.contains(#/(^ *|\{ | in |let |var |return |(case .*|default): )\([^:]*, /#)
      && right.contains(#/^\(([^()]|\(.*\))*, |^\($/#)
  }

  private static func repeatsType(_ line: Substring) -> Bool {
    guard let (left, right) = sides(of: line), let end = right.utf8.firstIndex(of: UInt8(ascii: "(")) else { return false }
    return left.hasSuffix(": \(right[..<end])") && left.contains(#/(let|var) \w+: /#)
  }

  /// The text before and after the line's first assignment, without a `try`.
  private static func sides(of line: Substring) -> (Substring, Substring)? {
    guard let sign = line.firstRange(of: " = ") else { return nil }
    let right = line[sign.upperBound...]
    return (line[..<sign.lowerBound], right.hasPrefix("try ") ? right.dropFirst(4) : right)
  }
}
