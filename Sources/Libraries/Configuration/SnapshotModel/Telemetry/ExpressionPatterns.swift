import Telemetry

extension Pattern: TextPattern {}

extension AttributeExpression {
  /// An expression whose `matches` understands RE2.
  public init(parsing text: String, allowsUnknown: Bool = false) throws(AttributeExpressionError) {
    try self.init(text, allowsUnknown: allowsUnknown) { (written) throws(AttributeExpressionError) in
      // A substring match is enough (CEL, `matches`).
      do throws(PatternError) { return try Pattern("(?s:.*)(?:\(written))(?s:.*)") } catch {
        throw AttributeExpressionError(description: error.reason)
      }
    }
  }
}
