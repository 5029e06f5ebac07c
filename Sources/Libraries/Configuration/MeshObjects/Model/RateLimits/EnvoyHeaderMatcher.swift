import SnapshotModel

/// Envoy's `HeaderMatcher`, in its present and its older form.
struct EnvoyHeaderMatcher: FieldDecodable {
  /// Nil for a condition that is not understood.
  private(set) var condition: RateLimitCondition?

  init(_ fields: inout Fields) {
    let name = Array(fields.requiredString("name").lowercased().utf8)
    var isInverted = fields.bool(fields.spelling("invert_match")) ?? false
    let expression: StringMatch? = fields.object(fields.spelling("safe_regex_match"), Self.readRegex)
    let text: Text? = fields.object(fields.spelling("string_match"))
    let isPresent = fields.bool(fields.spelling("present_match"))
    var older: StringMatch?
    for form in Text.Form.allCases {
      if let value = fields.string(fields.spelling("\(form.rawValue)_match")) { older = form.match(value, ignoringCase: false) }
    }
    for name in ["range_match", "treat_missing_header_as_empty"] where fields.has(fields.spelling(name)) {
      fields.report.notEnforced(fields.path / name, "no request meets this condition")
      fields.ignoreUnread()
      return
    }
    fields.ignoreUnread()
    if isPresent == false { isInverted.toggle() }
    let match = expression ?? text?.match ?? older ?? .present
    condition = RateLimitCondition(FieldMatch(name: name, match: match), isInverted: isInverted)
  }

  private static func readRegex(_ fields: inout Fields) -> StringMatch? {
    let text = fields.requiredString("regex")
    fields.ignore("google_re2", "googleRe2")
    return text.isEmpty ? nil : fields.checkPattern("regex", text).map { .regex($0) }
  }

  private struct Text: FieldDecodable {
    enum Form: String, CaseIterable {
      case exact, prefix, suffix, contains

      func match(_ value: String, ignoringCase: Bool) -> StringMatch? {
        let leading = self == .suffix || self == .contains ? ".*" : ""
        let trailing = self == .prefix || self == .contains ? ".*" : ""
        if !ignoringCase && leading.isEmpty { return self == .exact ? .exact(Array(value.utf8)) : .prefix(Array(value.utf8)) }
        let expression = "(?s\(ignoringCase ? "i" : ""))\(leading)\(Pattern.quoted(value))\(trailing)"
        return (try? Pattern(expression)).map { .regex($0) }
      }
    }

    private(set) var match: StringMatch?
    init(_ fields: inout Fields) {
      let ignoresCase = fields.bool(fields.spelling("ignore_case")) ?? false
      match = fields.object(fields.spelling("safe_regex"), EnvoyHeaderMatcher.readRegex)
      for form in Form.allCases {
        if let value = fields.string(form.rawValue) { match = form.match(value, ignoringCase: ignoresCase) }
      }
    }
  }
}
