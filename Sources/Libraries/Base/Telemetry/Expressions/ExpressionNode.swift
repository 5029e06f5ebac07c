/// The static type of an expression, as far as it is known before evaluation.
enum ValueKind: Sendable {
  case bool, number, string, duration
  case null, any

  func agrees(with other: ValueKind) -> Bool { self == other || self == .any || other == .any }

  var text: String {
    switch self {
    case .bool: "true or false"
    case .number: "a number"
    case .string: "a text"
    case .duration: "a duration"
    case .null: "null"
    case .any: "a value"
    }
  }
}

indirect enum ExpressionNode: Sendable {
  enum Comparison: String, Sendable {
    case equal = "=="
    case notEqual = "!="
    case lessOrEqual = "<="
    case greaterOrEqual = ">="
    case less = "<"
    case greater = ">"
  }
  enum Arithmetic: Character, Sendable {
    case add = "+"
    case subtract = "-"
    case multiply = "*"
    case divide = "/"
    case remainder = "%"
  }
  enum TextTest: String, Sendable { case startsWith, endsWith, contains }

  case constant(AttributeValue)
  case command(CommandOperator, ValueKind)
  case fact(CallFact)
  /// Attributes of the local workload, for which the expression is evaluated.
  case own(WorkloadFact)
  case filterValue(FilterValue)
  /// Envoy's `TrafficDirection`: 1 is inbound, 2 outbound.
  case direction
  case not(ExpressionNode)
  case both(ExpressionNode, ExpressionNode)
  case either(ExpressionNode, ExpressionNode)
  case choice(ExpressionNode, ExpressionNode, otherwise: ExpressionNode)
  case comparison(Comparison, ExpressionNode, ExpressionNode)
  case arithmetic(Arithmetic, ExpressionNode, ExpressionNode)
  case isAmong(ExpressionNode, [ExpressionNode])
  case isPresent(ExpressionNode)
  case textTest(TextTest, ExpressionNode, ExpressionNode)
  case matches(ExpressionNode, any TextPattern)
  case size(ExpressionNode)
  /// Converts a duration to a whole number of units, each `unit` nanoseconds long.
  case count(ExpressionNode, unit: Int64)
  case converted(ExpressionNode, to: ValueKind, isWhole: Bool)
  case letterCase(ExpressionNode, isUpper: Bool)
}

/// Evaluates expressions against one call.
struct ExpressionEvaluation<Attributes: CallAttributes> {
  private let attributes: Attributes
  private let isServer: Bool?

  init(_ attributes: Attributes, isServer: Bool? = nil) {
    self.attributes = attributes
    self.isServer = isServer
  }

  func value(of node: ExpressionNode) -> AttributeValue {
    switch node {
    case .constant(let value): return value
    case .fact(let fact): return attributes.value(of: fact)
    case .own(let fact): return isServer.map { attributes.value(of: $0 ? .destination(fact) : .source(fact)) } ?? .missing
    case .filterValue(let value): return isServer.map { attributes.value(of: .filterValue(value, isOfServer: $0)) } ?? .missing
    case .direction:
      let isInbound = isServer ?? (attributes.value(of: .isInbound) == .bool(true))
      return .int(isInbound ? 1 : 2)
    case .command(let command, let kind): return value(of: command, kind)
    case .not(let inner):
      guard case .bool(let value) = value(of: inner) else { return .missing }
      return .bool(!value)
    case .both(let first, let second): return joined(first, second, decisive: false)
    case .either(let first, let second): return joined(first, second, decisive: true)
    case .choice(let condition, let first, let second):
      guard case .bool(let holds) = value(of: condition) else { return .missing }
      return value(of: holds ? first : second)
    case .comparison(let comparison, let first, let second):
      return Self.compare(comparison, value(of: first), value(of: second)).map { .bool($0) } ?? .missing
    case .arithmetic(let operation, let first, let second):
      return Self.calculate(operation, value(of: first), value(of: second))
    case .isAmong(let item, let items):
      let wanted = value(of: item)
      if wanted == .missing { return .missing }
      return .bool(items.contains { Self.compare(.equal, wanted, value(of: $0)) == true })
    case .isPresent(let inner): return .bool(value(of: inner) != .missing)
    case .textTest(let test, let text, let part):
      guard case .string(let text) = value(of: text), case .string(let part) = value(of: part) else { return .missing }
      return .bool(Self.test(test, text, part))
    case .matches(let text, let pattern):
      guard case .string(let text) = value(of: text) else { return .missing }
      return .bool(pattern.matches(Array(text.utf8)))
    case .size(let inner):
      guard case .string(let text) = value(of: inner) else { return .missing }
      return .int(Int64(text.unicodeScalars.count))
    case .count(let inner, let unit):
      guard case .duration(let nanoseconds) = value(of: inner) else { return .missing }
      return .int(nanoseconds / unit)
    case .converted(let inner, let kind, let isWhole): return Self.convert(value(of: inner), to: kind, isWhole)
    case .letterCase(let inner, let isUpper):
      guard case .string(let text) = value(of: inner) else { return .missing }
      return .string(isUpper ? text.uppercased() : text.lowercased())
    }
  }

  /// Evaluates `&&` or `||`. If either operand decides the result, the other is ignored even if it has no value.
  ///
  /// - Parameter decisive: the value with which one operand decides: false for `&&`, and true for `||`.
  private func joined(_ first: ExpressionNode, _ second: ExpressionNode, decisive: Bool) -> AttributeValue {
    let one = value(of: first)
    if one == .bool(decisive) { return one }
    let other = value(of: second)
    if other == .bool(decisive) { return other }
    return one == .bool(!decisive) && other == .bool(!decisive) ? one : .missing
  }

  private func value(of command: CommandOperator, _ kind: ValueKind) -> AttributeValue {
    var bytes: [UInt8] = []
    attributes.append(command, to: &bytes)
    if bytes.isEmpty { return .missing }
    let text = String(decoding: bytes, as: UTF8.self)
    switch kind {
    case .number: return Int64(text).map { .int($0) } ?? .missing
    case .duration: return Int64(text).map { .duration(nanoseconds: $0) } ?? .missing
    default: return .string(text)
    }
  }

  private static func test(_ test: ExpressionNode.TextTest, _ text: String, _ part: String) -> Bool {
    let whole = Array(text.utf8)
    let bytes = Array(part.utf8)
    switch test {
    case .startsWith: return whole.starts(with: bytes)
    case .endsWith: return whole.suffix(bytes.count).elementsEqual(bytes)
    case .contains: return bytes.isEmpty || whole.contains(bytes)
    }
  }

  /// nil where the two cannot be compared.
  private static func compare(
    _ comparison: ExpressionNode.Comparison, _ first: AttributeValue, _ second: AttributeValue
  ) -> Bool? {
    func ordered<Value: Comparable>(_ a: Value, _ b: Value) -> Bool {
      switch comparison {
      case .equal: a == b
      case .notEqual: a != b
      case .less: a < b
      case .lessOrEqual: a <= b
      case .greater: a > b
      case .greaterOrEqual: a >= b
      }
    }
    switch (first, second) {
    case (.int(let a), .int(let b)), (.duration(let a), .duration(let b)): return ordered(a, b)
    case (.int(let a), .double(let b)): return ordered(Double(a), b)
    case (.double(let a), .int(let b)): return ordered(a, Double(b))
    case (.double(let a), .double(let b)): return ordered(a, b)
    case (.string(let a), .string(let b)): return ordered(a, b)
    case (.bool(let a), .bool(let b)):
      func rank(_ value: Bool) -> Int { value ? 1 : 0 }
      return ordered(rank(a), rank(b))
    default: return nil
    }
  }

  private static func calculate(
    _ operation: ExpressionNode.Arithmetic, _ first: AttributeValue, _ second: AttributeValue
  ) -> AttributeValue {
    switch (first, second) {
    case (.string(let a), .string(let b)): return operation == .add ? .string(a + b) : .missing
    case (.int(let a), .int(let b)):
      let (result, overflow) =
        switch operation {
        case .add: a.addingReportingOverflow(b)
        case .subtract: a.subtractingReportingOverflow(b)
        case .multiply: a.multipliedReportingOverflow(by: b)
        case .divide: a.dividedReportingOverflow(by: b)
        case .remainder: a.remainderReportingOverflow(dividingBy: b)
        }
      return overflow ? .missing : .int(result)
    case (.int(let a), .double(let b)): return calculate(operation, .double(Double(a)), .double(b))
    case (.double(let a), .int(let b)): return calculate(operation, .double(a), .double(Double(b)))
    case (.double(let a), .double(let b)):
      switch operation {
      case .add: return .double(a + b)
      case .subtract: return .double(a - b)
      case .multiply: return .double(a * b)
      case .divide: return .double(a / b)
      case .remainder: return .missing
      }
    default: return .missing
    }
  }

  private static func convert(_ value: AttributeValue, to kind: ValueKind, _ isWhole: Bool) -> AttributeValue {
    guard kind == .number else { return AttributeExpression.text(of: value).map { .string($0) } ?? .missing }
    let number: Double?
    switch value {
    case .int(let value): return isWhole ? .int(value) : .double(Double(value))
    case .double(let value): number = value
    case .string(let text):
      if isWhole { return Int64(text).map { .int($0) } ?? .missing }
      number = Double(text)
    default: return .missing
    }
    guard let number else { return .missing }
    return isWhole ? Int64(exactly: number.rounded(.towardZero)).map { .int($0) } ?? .missing : .double(number)
  }
}
