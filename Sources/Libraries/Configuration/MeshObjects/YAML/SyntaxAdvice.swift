import Primitives

/// Identifies the character that caused a libyaml error, if any. libyaml's message says only what it expected.
///
/// Errors are told apart by their message, because libyaml's error code names only the stage that failed.
enum SyntaxAdvice {
  /// Replaces libyaml's error with advice, if a likely cause is found in the text.
  ///
  /// A comment at the top is checked first. Then come the messages that identify a character, then C-style comments and
  /// look-alikes in the lines that lead up to the error, and last the messages for which there is only general advice.
  ///
  /// - Parameter first: the line on which the construct that libyaml was reading began.
  static func explain(_ error: YAMLError, since first: Int, in text: [UInt8]) -> YAMLError {
    // A leading non-YAML comment parses as a scalar up to the first ':', so the error may be reported far below it.
    let blanks = text.prefix { $0 == ASCII.space || $0 == ASCII.newline }
    let top = blanks.count { $0 == ASCII.newline } + 1
    if text.dropFirst(blanks.count).first == ASCII.slash,
      let (column, words) = lines(top...top, of: text).first.flatMap(comment(in:))
    {
      return YAMLError(at: SourcePosition(line: top, column: column + 1), words)
    }
    // An unquoted scalar continues on the next line, where the error is reported, so check the previous line too.
    let lines = lines(max(1, min(first, error.position.line - 1))...error.position.line, of: text)
    let rest = (lines.last ?? []).dropFirst(error.position.column - 1)
    if error.reason.hasPrefix("found character that cannot start any token"), let character = rest.first {
      return YAMLError(at: error.position, cannotBegin(with: character, rest))
    }
    if error.reason.hasPrefix("found invalid Unicode character escape code") {
      return YAMLError(at: error.position, surrogate(rest))
    }
    if error.reason.hasPrefix("did not find expected alphabetic or numeric character"), let line = lines.last,
      let start = line.prefix(error.position.column - 1).lastIndex(where: { $0 == "*" || $0 == "&" })
    {
      return YAMLError(
        at: SourcePosition(line: error.position.line, column: start + 1), cannotBegin(with: line[start], line[start...]))
    }
    for (index, line) in lines.enumerated() {
      guard let (column, words) = comment(in: line) ?? culprit(in: line) else { continue }
      let line = error.position.line - lines.count + 1 + index
      return YAMLError(at: SourcePosition(line: line, column: column + 1), words)
    }
    if error.reason.hasPrefix("mapping values are not allowed") { return colon(at: error.position, lines) }
    if error.reason.hasPrefix("found unexpected end of stream"), first < error.position.line {
      return YAMLError(at: error.position, "\(error.reason), which begins in line \(first)")
    }
    return error
  }

  /// Returns advice for a ':' that starts a mapping where none is allowed.
  private static func colon(at position: SourcePosition, _ lines: [[Unicode.Scalar]]) -> YAMLError {
    let textBeforeColon = String(String.UnicodeScalarView((lines.last ?? []).prefix(position.column - 1)))
    if textBeforeColon.contains(": ") { return YAMLError(at: position, "a value with ': ' in it has to be put in quotes") }
    let above = lines.dropLast().last ?? []
    if let colon = above.firstIndex(of: ":"), colon + 1 < above.count, above[colon + 1] != " ", above[colon + 1] != "/" {
      return YAMLError(at: SourcePosition(line: position.line - 1, column: colon + 1), "a space is missing after this ':'")
    }
    return YAMLError(
      at: position, "this line does not fit the one above: does that one lack a ':', or is this one indented too far?")
  }

  /// Returns the error for a character that YAML forbids.
  static func forbidden(_ value: Int32, after text: ArraySlice<UInt8>) -> YAMLError {
    let line = text.count { $0 == ASCII.newline } + 1
    let start = text.lastIndex(of: ASCII.newline).map { $0 + 1 } ?? text.startIndex
    let column = text[start...].count { $0 & 0xC0 != 0x80 } + 1
    let code = hexString([UInt8(truncatingIfNeeded: value >> 8), UInt8(truncatingIfNeeded: value)]).uppercased()
    let hint = value == 0x1B ? "; was this copied from a terminal with its colours?" : ""
    return YAMLError(
      at: SourcePosition(line: line, column: column), "the control character U+\(code) stands here: remove it\(hint)")
  }

  private static func cannotBegin(with character: Unicode.Scalar, _ rest: ArraySlice<Unicode.Scalar>) -> String {
    if character == "\t" { return "a tab stands here: YAML is indented with spaces" }
    if rest.starts(with: "```".unicodeScalars) { return "a code fence (```) stands here: leave this line out" }
    return "a value cannot begin with '\(character)': put it in quotes"
  }

  /// Advice for a surrogate escape, given the text after `\u` in a double-quoted string.
  private static func surrogate(_ rest: ArraySlice<Unicode.Scalar>) -> String {
    let code = String(String.UnicodeScalarView(rest.prefix(4)))
    let isPair = rest.dropFirst(4).starts(with: "\\ud".unicodeScalars) || rest.dropFirst(4).starts(with: "\\uD".unicodeScalars)
    return isPair
      ? "'\\u\(code)' and its other half are JSON's way to write one character: in YAML write the character itself"
      : "'\\u\(code)' is half of a character: its other half (\\ud83d\\ude00 is 😀) is missing"
  }

  /// Finds a C-style comment in the line, a common mistake in JSON.
  private static func comment(in line: [Unicode.Scalar]) -> (column: Int, words: String)? {
    for (index, scalar) in line.enumerated().dropLast()
    where scalar == "/" && (line[index + 1] == "/" || line[index + 1] == "*") {
      guard index == 0 || line[index - 1] == " " || line[index - 1] == "\t" else { continue }
      return (index, "a comment with '/\(line[index + 1])' stands here: YAML's begin with '#', and JSON has none")
    }
    return nil
  }

  /// Finds the first look-alike in a position where YAML syntax could stand. Look-alikes within prose are ignored.
  private static func culprit(in line: [Unicode.Scalar]) -> (column: Int, words: String)? {
    for (index, scalar) in line.enumerated() {
      guard scalar.value >= 0x80, let found = LookAlike(scalar) else { continue }
      let before = index == 0 ? " " : line[index - 1]
      let after = index + 1 == line.count ? " " : line[index + 1]
      let isAtBorder = " \t[{,:-".unicodeScalars.contains(before) || " ,:]}".unicodeScalars.contains(after)
      let isOnlyColon = scalar == "\u{FF1A}" && !line.contains(":")
      if isAtBorder || isOnlyColon { return (index, found.words) }
    }
    return nil
  }

  private static func lines(_ wanted: ClosedRange<Int>, of text: [UInt8]) -> [[Unicode.Scalar]] {
    text.split(separator: ASCII.newline, maxSplits: wanted.upperBound, omittingEmptySubsequences: false)
      .dropFirst(wanted.lowerBound - 1).prefix(wanted.count)
      .map { Array(String(decoding: $0, as: UTF8.self).unicodeScalars) }
  }
}
