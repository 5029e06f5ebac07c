import Primitives

/// A recursive descent parser for the supported subset of CEL, with one function per precedence level.
struct ExpressionParser {
  typealias Failure = AttributeExpressionError
  typealias Typed = (node: ExpressionNode, kind: ValueKind)
  typealias PatternMaker = (String) throws(AttributeExpressionError) -> any TextPattern

  private var scanner: ExpressionScanner
  private var depth = 0
  private var terms = 0
  private(set) var asksForPast = false
  private(set) var asksForSide = false
  private(set) var readsSecrets = false
  private(set) var unknownAttributes: [String] = []
  private(set) var slips: [String] = []
  /// Whether the expression depends on the call instead of being constant.
  private(set) var asksForCall = false

  init(_ text: String) { scanner = ExpressionScanner(text) }

  mutating func parse(_ pattern: PatternMaker) throws(Failure) -> Typed {
    let result = try choice(pattern)
    guard scanner.isAtEnd else { throw scanner.failure("\(scanner.nextText) is not expected there") }
    return result
  }

  // MARK: Operators

  private mutating func choice(_ pattern: PatternMaker) throws(Failure) -> Typed {
    depth += 1
    defer { depth -= 1 }
    guard depth <= TelemetryLimits.expressionDepthMax else {
      throw scanner.failure("it nests deeper than \(TelemetryLimits.expressionDepthMax) levels")
    }
    let condition = try either(pattern)
    guard scanner.take("?") else { return condition }
    try expect(.bool, condition, "before ?")
    let first = try branch(pattern)
    guard scanner.take(":") else { throw scanner.failure("expected : and what holds otherwise") }
    let second = try branch(pattern)
    return (
      try term(.choice(condition.node, first.node, otherwise: second.node)), first.kind == second.kind ? first.kind : .any
    )
  }

  /// Parses a branch of a conditional. `nil` is not CEL, but means "no value" here, as any unknown name does in Envoy.
  private mutating func branch(_ pattern: PatternMaker) throws(Failure) -> Typed {
    scanner.take(word: "nil") ? (try term(.constant(.missing)), .any) : try choice(pattern)
  }

  private mutating func either(_ pattern: PatternMaker) throws(Failure) -> Typed {
    var left = try both(pattern)
    while scanner.take("||") {
      let right = try both(pattern)
      for side in [left, right] { try expect(.bool, side, "beside ||") }
      left = (try term(.either(left.node, right.node)), .bool)
    }
    return left
  }

  private mutating func both(_ pattern: PatternMaker) throws(Failure) -> Typed {
    var left = try comparison(pattern)
    while scanner.take("&&") {
      let right = try comparison(pattern)
      for side in [left, right] { try expect(.bool, side, "beside &&") }
      left = (try term(.both(left.node, right.node)), .bool)
    }
    return left
  }

  private static let comparisons: [ExpressionNode.Comparison] = [
    .equal, .notEqual, .lessOrEqual, .greaterOrEqual, .less, .greater,
  ]

  private mutating func comparison(_ pattern: PatternMaker) throws(Failure) -> Typed {
    let left = try sum(pattern)
    if scanner.take(word: "in") { return try membership(of: left, pattern) }
    guard let comparison = Self.comparisons.first(where: { scanner.take($0.rawValue) }) else {
      if scanner.take("=") { throw scanner.failure("a comparison is written ==") }
      return left
    }
    let right = try sum(pattern)
    if left.kind == .null || right.kind == .null, comparison == .equal || comparison == .notEqual {
      // As in Envoy, an attribute is never null: it has a value or is missing.
      let isPresent = ExpressionNode.isPresent(left.kind == .null ? right.node : left.node)
      return (try term(.choice(isPresent, .constant(.bool(comparison == .notEqual)), otherwise: .constant(.missing))), .bool)
    }
    guard left.kind.agrees(with: right.kind) else {
      throw scanner.unsupported("\(left.kind.text) is compared with \(right.kind.text), which is never true")
    }
    return (try term(.comparison(comparison, left.node, right.node)), .bool)
  }

  /// `'x-user' in request.headers`, `request.method in ['GET', 'HEAD']`.
  private mutating func membership(of item: Typed, _ pattern: PatternMaker) throws(Failure) -> Typed {
    if scanner.take("[") {
      var items: [ExpressionNode] = []
      while !scanner.take("]") {
        if !items.isEmpty, !scanner.take(",") { throw scanner.failure("expected , or ]") }
        let next = try choice(pattern)
        guard next.kind.agrees(with: item.kind) else {
          throw scanner.unsupported("the list has \(next.kind.text) where \(item.kind.text) is looked for")
        }
        items.append(next.node)
      }
      return (try term(.isAmong(item.node, items)), .bool)
    }
    guard case .constant(.string(let name)) = item.node, let path = scanner.path() else {
      throw scanner.unsupported("after in stands a list, or what has names, such as request.headers")
    }
    let names = try selectors(after: path) + [name]
    // Testing whether a secret header is present does not reveal it.
    let readBefore = readsSecrets
    let member = try attribute(names)
    readsSecrets = readBefore
    return (try term(.isPresent(member.node)), .bool)
  }

  private mutating func sum(_ pattern: PatternMaker) throws(Failure) -> Typed {
    var left = try product(pattern)
    while let operation = scanner.take(oneOf: "+-") { left = try calculated(left, operation, try product(pattern)) }
    return left
  }

  private mutating func product(_ pattern: PatternMaker) throws(Failure) -> Typed {
    var left = try unary(pattern)
    while let operation = scanner.take(oneOf: "*/%") { left = try calculated(left, operation, try unary(pattern)) }
    return left
  }

  private mutating func calculated(_ left: Typed, _ sign: Character, _ right: Typed) throws(Failure) -> Typed {
    let kinds: [ValueKind] = sign == "+" ? [.number, .string, .any] : [.number, .any]
    guard left.kind.agrees(with: right.kind), kinds.contains(left.kind), kinds.contains(right.kind),
      let operation = ExpressionNode.Arithmetic(rawValue: sign)
    else {
      throw scanner.unsupported(
        "\(left.kind.text) \(sign) \(right.kind.text) has no result; string(…) makes a text of a number")
    }
    return (try term(.arithmetic(operation, left.node, right.node)), left.kind == .any ? right.kind : left.kind)
  }

  private mutating func unary(_ pattern: PatternMaker) throws(Failure) -> Typed {
    let isNegated = scanner.take("!")
    guard isNegated || scanner.take("-") else { return try value(pattern) }
    depth += 1
    defer { depth -= 1 }
    guard depth <= TelemetryLimits.expressionDepthMax else { throw scanner.failure("it has too many signs in a row") }
    let inner = try unary(pattern)
    guard isNegated else {
      try expect(.number, inner, "after -")
      return (try term(.arithmetic(.subtract, .constant(.int(0)), inner.node)), .number)
    }
    try expect(.bool, inner, "after !")
    return (try term(.not(inner.node)), .bool)
  }

  // MARK: Values

  private mutating func value(_ pattern: PatternMaker) throws(Failure) -> Typed {
    var value = try primary(pattern)
    while scanner.take(".") {
      guard let name = scanner.name() else { throw scanner.failure("expected a name after the dot") }
      guard scanner.take("(") else { throw scanner.unsupported("'.\(name)' is no part of \(value.kind.text)") }
      value = try method(name, on: value, pattern)
    }
    return value
  }

  private mutating func primary(_ pattern: PatternMaker) throws(Failure) -> Typed {
    if scanner.take("(") {
      let inner = try choice(pattern)
      guard scanner.take(")") else { throw scanner.failure("expected )") }
      return inner
    }
    if let text = try scanner.string() { return (try term(.constant(.string(text))), .string) }
    if let number = try scanner.number() { return (try term(.constant(number)), .number) }
    guard let path = scanner.path() else {
      throw scanner.failure(scanner.isAtEnd ? "it ends where a value is expected" : "\(scanner.nextText) is not expected there")
    }
    if path == "true" || path == "false" { return (try term(.constant(.bool(path == "true"))), .bool) }
    if path == "null" { return (try term(.constant(.missing)), .null) }
    if scanner.take("(") { return try function(path, pattern) }
    if AttributeNames.groups[path] != nil, let key = scanner.unquotedKey() {
      let slip = "\(path)[\(key.prefix(60))] has no value, in Envoy neither: a name stands in quotes"
      slips.append(slip)
      unknownAttributes.append(slip)
      asksForCall = true
      return (try term(.constant(.missing)), .any)
    }
    let names = try selectors(after: path)
    return try attribute(names)
  }

  /// Splits an attribute path into names, adding any following `['name']` and `.name` selectors up to a method call.
  private mutating func selectors(after path: String) throws(Failure) -> [String] {
    var names = path.split(separator: ".").map(String.init)
    while true {
      var ahead = scanner
      if ahead.take("[") {
        guard let name = try ahead.string(), ahead.take("]") else {
          throw ahead.failure("write \(path)['name'] for one of them")
        }
        names.append(name)
      } else if ahead.take("."), let name = ahead.name(), !ahead.take("(") {
        names.append(name)
      } else {
        return names
      }
      scanner = ahead
    }
  }

  /// Resolves an attribute, and notes what its evaluation needs. An unknown attribute has no value, and adds a warning.
  private mutating func attribute(_ names: [String]) throws(Failure) -> Typed {
    asksForCall = true
    let path = names.joined(separator: ".")
    if AttributeNames.groups[path] != nil { throw scanner.failure("write \(path)['name'] for one of them") }
    guard let found = AttributeNames.find(names) else {
      let missing = try term(.constant(.missing))
      let known = Array(AttributeNames.attributes.keys) + AttributeNames.groups.keys
      let near = unknownAttributes.isEmpty ? Spelling.nearest(to: path, among: known) : nil
      let advice = near.map { "; did you mean \($0)?" } ?? (names.count == 1 ? "; a text stands in quotes: '\(path)'" : "")
      unknownAttributes.append("there is no attribute \(path.prefix(120))\(advice)")
      return (missing, .any)
    }
    if case .filterValue = found.node {
      asksForPast = true
      asksForSide = true
    }
    if case .own = found.node { asksForSide = true }
    if case .command(let command, _) = found.node {
      if command.asksForPast { asksForPast = true }
      do { try AccessLogFormat.refuseSecrets(command) } catch { readsSecrets = true }
    }
    return (try term(found.node), found.kind)
  }

  // MARK: Functions

  /// `text.startsWith('x')`; the parenthesis has been read.
  private mutating func method(_ name: String, on value: Typed, _ pattern: PatternMaker) throws(Failure) -> Typed {
    switch name {
    case "startsWith", "endsWith", "contains":
      let argument = try choice(pattern)
      try close(name)
      for side in [value, argument] { try expect(.string, side, "of \(name)") }
      guard let test = ExpressionNode.TextTest(rawValue: name) else { break }
      return (try term(.textTest(test, value.node, argument.node)), .bool)
    case "matches":
      guard let written = try scanner.string() else { throw scanner.failure("matches takes a regular expression in quotes") }
      try close(name)
      try expect(.string, value, "of matches")
      return (try term(.matches(value.node, try pattern(written))), .bool)
    case "size", "lowerAscii", "upperAscii":
      try close(name)
      try expect(.string, value, "of \(name)")
      return name == "size"
        ? (try term(.size(value.node)), .number) : (try term(.letterCase(value.node, isUpper: name == "upperAscii")), .string)
    case "getSeconds", "getMilliseconds":
      try close(name)
      try expect(.duration, value, "of \(name)")
      return (try term(.count(value.node, unit: name == "getSeconds" ? 1_000_000_000 : 1_000_000)), .number)
    default: break
    }
    throw scanner.unsupported("there is no function \(name) here")
  }

  /// `size(text)`; the parenthesis has been read.
  private mutating func function(_ name: String, _ pattern: PatternMaker) throws(Failure) -> Typed {
    // `request.path.startsWith('/x')`: the path has the function's name at its end.
    if let dot = name.lastIndex(of: ".") {
      let value = try attribute(name[..<dot].split(separator: ".").map(String.init))
      return try method(String(name[name.index(after: dot)...]), on: value, pattern)
    }
    switch name {
    case "has":
      // Testing whether a secret header is present does not reveal it.
      let readBefore = readsSecrets
      let argument = try choice(pattern)
      readsSecrets = readBefore
      try close(name)
      return (try term(.isPresent(argument.node)), .bool)
    case "size":
      let argument = try choice(pattern)
      try close(name)
      try expect(.string, argument, "of size")
      return (try term(.size(argument.node)), .number)
    case "string", "int", "double":
      let argument = try choice(pattern)
      try close(name)
      let kind: ValueKind = name == "string" ? .string : .number
      return (try term(.converted(argument.node, to: kind, isWhole: name == "int")), kind)
    case "matches":
      let value = try choice(pattern)
      guard scanner.take(",") else { throw scanner.failure("matches takes a text and a regular expression") }
      return try method(name, on: value, pattern)
    case "duration":
      guard let written = try scanner.string(), let nanoseconds = ExpressionScanner.duration(written) else {
        throw scanner.failure("duration takes a text such as '1.5s' or '200ms'")
      }
      try close(name)
      return (try term(.constant(.duration(nanoseconds: nanoseconds))), .duration)
    default: throw scanner.unsupported("there is no function \(name.prefix(40)) here")
    }
  }

  private mutating func close(_ function: String) throws(Failure) {
    guard scanner.take(")") else { throw scanner.failure("expected ) at the end of \(function)") }
  }

  private func expect(_ kind: ValueKind, _ value: Typed, _ place: String) throws(Failure) {
    guard value.kind.agrees(with: kind) else {
      throw scanner.unsupported("\(place) stands \(value.kind.text), not \(kind.text)")
    }
  }

  /// Counts a node against the limit on an expression's size, and returns it.
  private mutating func term(_ node: ExpressionNode) throws(Failure) -> ExpressionNode {
    terms += 1
    guard terms <= TelemetryLimits.expressionTermsMax else {
      throw scanner.failure("more than \(TelemetryLimits.expressionTermsMax) values and operators")
    }
    return node
  }
}
