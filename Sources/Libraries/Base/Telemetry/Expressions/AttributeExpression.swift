/// A CEL expression over the attributes of a call, limited to the subset that Istio's documentation uses
/// (`response.code >= 400`).
///
/// A missing attribute propagates like an error in CEL. For example, `request.headers['x'] != 'y'` is true only if the header
/// is present. `||` and `&&` still have a value if one operand decides the result alone.
public struct AttributeExpression: Sendable, Hashable, CustomStringConvertible {
  /// The expression's source text.
  public let description: String
  private let root: ExpressionNode
  private let kind: ValueKind
  /// Whether the expression needs values that must be retained until the request ends.
  public let asksForPast: Bool
  /// Whether evaluating the expression requires knowing the side, client or server (`isServer`).
  let asksForSide: Bool
  /// Whether the expression reads a sensitive header. That is allowed in a condition, but not in a displayed value.
  public let readsSecrets: Bool
  /// The expression's value as a string if it is constant, and otherwise nil.
  public let constantText: String?
  /// A warning for each attribute that never has a value in this proxy.
  public let unknownAttributes: [String]
  /// The warnings in `unknownAttributes` for attributes that Envoy does not know either.
  public let slips: [String]

  /// - Parameters:
  ///   - allowsUnknown: an unknown attribute has no value, as in Envoy. Otherwise it is an error.
  ///   - pattern: compiles the argument of `matches`.
  public init(
    _ text: String, allowsUnknown: Bool = false,
    pattern: (String) throws(AttributeExpressionError) -> any TextPattern = { _ throws(AttributeExpressionError) in
      throw AttributeExpressionError(description: "regular expressions are not understood here")
    }
  ) throws(AttributeExpressionError) {
    guard text.utf8.count <= TelemetryLimits.expressionBytesMax else {
      throw AttributeExpressionError(description: "more than \(TelemetryLimits.expressionBytesMax) bytes")
    }
    var parser = ExpressionParser(text)
    let parsed = try withoutActuallyEscaping(pattern) { (pattern) throws(AttributeExpressionError) in
      try parser.parse(pattern)
    }
    if !allowsUnknown, let unknown = parser.unknownAttributes.first { throw AttributeExpressionError(description: unknown) }
    unknownAttributes = parser.unknownAttributes
    slips = parser.slips
    description = text
    root = parsed.node
    kind = parsed.kind
    asksForPast = parser.asksForPast
    asksForSide = parser.asksForSide
    readsSecrets = parser.readsSecrets
    constantText = parser.asksForCall ? nil : Self.text(of: ExpressionEvaluation(NoCall()).value(of: parsed.node))
  }

  /// Whether it is true or false, rather than a text or a number.
  public var isCondition: Bool { kind == .bool || kind == .any }

  /// Evaluates the expression for one call.
  ///
  /// - Parameter isServer: whether the local workload is the server or the client. If nil, the local workload's attributes are missing.
  /// - Returns: the value as text; nil where an attribute is missing.
  public func text(_ attributes: some CallAttributes, isServer: Bool? = nil) -> String? {
    constantText ?? Self.text(of: ExpressionEvaluation(attributes, isServer: isServer).value(of: root))
  }

  public func value(_ attributes: some CallAttributes) -> AttributeValue { ExpressionEvaluation(attributes).value(of: root) }

  /// Whether the expression is true. It counts as false if it cannot be evaluated.
  public func holds(for attributes: some CallAttributes, isServer: Bool? = nil) -> Bool {
    ExpressionEvaluation(attributes, isServer: isServer).value(of: root) == .bool(true)
  }

  static func text(of value: AttributeValue) -> String? {
    switch value {
    case .bool(let value): value ? "true" : "false"
    case .int(let value): String(value)
    case .double(let value): value == value.rounded() && abs(value) < 1e15 ? String(Int64(value)) : String(value)
    case .string(let value): value
    case .duration(let nanoseconds): text(of: .double(Double(nanoseconds) / 1e9)).map { $0 + "s" }
    case .missing: nil
    }
  }

  public static func == (a: Self, b: Self) -> Bool { a.description == b.description }
  public func hash(into hasher: inout Hasher) { hasher.combine(description) }

  private struct NoCall: CallAttributes {
    func value(of fact: CallFact) -> AttributeValue { .missing }
    func append(_ command: CommandOperator, to out: inout [UInt8]) {}
  }
}

public struct AttributeExpressionError: Error, Sendable, Hashable {
  public var description: String
  /// Whether this is a syntax error, the only kind that Istio rejects.
  public internal(set) var isOfSyntax = true
  public init(description: String) { self.description = description }
}

/// A regular expression that may match anywhere in a string.
public protocol TextPattern: Sendable {
  func matches(_ text: [UInt8]) -> Bool
}
