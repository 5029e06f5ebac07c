/// Reads Envoy's messages as protobuf's JSON mapping allows them to be written.
extension Fields {
  /// Returns the spelling that the document uses for a field: protobuf's snake case, or camel case.
  mutating func spelling(_ snake: String) -> String {
    if has(snake) { return snake }
    let words = snake.split(separator: "_")
    var camel = String(words.first ?? "")
    for word in words.dropFirst() { camel += word.prefix(1).uppercased() + String(word.dropFirst()) }
    return camel
  }

  /// A field as it is written, unchecked.
  mutating func tree(_ name: String) -> DocumentTree { DocumentTree(value(name) ?? value(spelling(name))) }

  /// Reads a nested message. Its fields that `read` does not ask for are reported as not enforced.
  @discardableResult @inline(never) @_semantics("optimize.sil.specialize.generic.never")
  mutating func message<Value>(_ snake: String, _ read: (inout Fields) -> Value?) -> Value? {
    let name = spelling(snake)
    return entries(of: name).flatMap { message($0, at: path / name, read) }
  }

  @inline(never) @_semantics("optimize.sil.specialize.generic.never")
  mutating func messages<Value>(_ snake: String, _ read: (inout Fields) -> Value?) -> [Value] {
    let name = spelling(snake)
    let items: [WrittenMessage] = list(name)
    return items.compactMap { message($0.entries, at: $0.path, read) }
  }

  private mutating func message<Value>(_ entries: [YAMLEntry], at path: FieldPath, _ read: (inout Fields) -> Value?) -> Value? {
    var inner = Fields(entries, path: path, report: report)
    let value = read(&inner)
    inner.reportUntranslated()
    report = inner.report
    return value
  }

  /// Reads an `Any`: the message itself, or one that is wrapped in a `TypedStruct`.
  @inline(never) @_semantics("optimize.sil.specialize.generic.never")
  mutating func typedConfig<Value>(_ snake: String, _ read: (inout Fields) -> Value?) -> Value? {
    message(snake) { config in
      config.ignore("@type", "type_url", "typeUrl")
      return config.has("value") ? config.message("value", read) : read(&config)
    }
  }

  /// Reports each unread field as not enforced, and suggests the native equivalent if there is one.
  mutating func reportUntranslated() {
    // Skip `stat_prefix`, because this proxy does not use Envoy's statistic names.
    let names = unread.filter { !["stat_prefix", "statPrefix", "@type"].contains($0) }
    // Istio, too, only warns of a field that Envoy does not have.
    for name in names {
      let slip = slipAdvice(for: name).map { "this field is not translated; \($0)" }
      report.notEnforced(path / name, slip ?? NativeAdvice.sentence("this field is not translated", [name]))
    }
    ignoreOthers()
  }

  /// A number, also in quotes or as `{value: 1}`.
  mutating func envoyInt(_ snake: String, in range: ClosedRange<Int> = 0...Int(UInt32.max)) -> Int? {
    let written = tree(snake)
    if let number = written.number ?? written["value"].number, range.contains(number) { return number }
    return int(spelling(snake), in: range)
  }

  mutating func envoyBool(_ snake: String) -> Bool? {
    let written = tree(snake)
    return (written.text ?? written["value"].text).flatMap { Bool($0) } ?? bool(spelling(snake))
  }

  mutating func envoyString(_ snake: String) -> String? { scalar(spelling(snake)) }

  /// `1.5s` or `{seconds: 1, nanos: 500000000}`; zero is allowed.
  mutating func envoyDuration(_ snake: String) -> Duration? {
    guard !tree(snake).entries.isEmpty else { return duration(spelling(snake), min: .zero) }
    return message(snake) { parts in
      .seconds(parts.envoyInt("seconds") ?? 0) + .nanoseconds(parts.envoyInt("nanos", in: 0...999_999_999) ?? 0)
    }
  }
}

extension DocumentTree {
  /// A field by either of its spellings.
  subscript(snake name: String) -> DocumentTree {
    entries.first { $0.key == name || $0.key.lowercased() == name.filter { $0 != "_" } }?.value ?? DocumentTree(nil)
  }
}

private struct WrittenMessage: FieldDecodable {
  let entries: [YAMLEntry]
  let path: FieldPath

  init(_ fields: inout Fields) {
    entries = fields.entries
    path = fields.path
    fields.ignoreOthers()
  }
}
