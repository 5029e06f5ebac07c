import Primitives

extension PolicySuggestion {
  /// The policies as YAML for `apply`, with comments on the calls that each rule covers.
  ///
  /// - Parameters:
  ///   - remarks: comment lines for the top of the output.
  ///   - isDryRun: whether the policies get the annotation `istio.io/dry-run`, so that they are evaluated but not enforced.
  public func yaml(_ remarks: [String], isDryRun: Bool = false) -> String {
    let head = remarks.map { "# \(Self.oneLine($0))\n" }.joined()
    return head + policies.map { Self.yaml($0, isDryRun) }.joined(separator: "---\n")
  }

  private static func yaml(_ policy: Policy, _ isDryRun: Bool) -> String {
    var lines = [
      "apiVersion: security.istio.io/v1", "kind: AuthorizationPolicy", "metadata:", "  name: \(quoted(policy.name))",
      "  namespace: \(quoted(policy.namespace))",
    ]
    if isDryRun { lines += ["  annotations:", "    istio.io/dry-run: \"true\""] }
    lines += ["spec:", "  selector:", "    matchLabels:"]
    lines += policy.selector.sorted { $0.key < $1.key }.map { "      \(quoted($0.key)): \(quoted($0.value))" }
    lines += ["  action: ALLOW", "  rules:"]
    for rule in policy.rules {
      lines.append("  # \(rule.calls) call\(rule.calls == 1 ? "" : "s"), the last at \(UTCTime.text(milliseconds: rule.last))")
      // Callers without an identity are matched by the lack of a principal.
      let source = rule.principals.isEmpty ? "notPrincipals: [\"*\"]" : "principals: \(list(rule.principals))"
      lines += ["  - from:", "    - source:", "        \(source)"]
      if !rule.operations.isEmpty { lines.append("    to:") }
      for operation in rule.operations {
        let (key, ports) = operation.port == 0 ? ("notPorts", policy.declaredPorts ?? []) : ("ports", [operation.port])
        lines += ["    - operation:", "        \(key): \(list(ports.map { "\($0)" }))"]
        if !operation.methods.isEmpty { lines.append("        methods: \(list(operation.methods))") }
        if !operation.paths.isEmpty { lines.append("        paths: \(list(operation.paths))") }
      }
    }
    return lines.joined(separator: "\n") + "\n"
  }

  private static func list(_ values: [String]) -> String { "[\(values.map(quoted).joined(separator: ", "))]" }

  /// Quotes the text, unless YAML would read it unquoted as exactly this string.
  private static func quoted(_ text: String) -> String {
    let isPlain =
      text.utf8.first.map { ASCII.lowerA...ASCII.lowerZ ~= $0 } ?? false
      && text.utf8.allSatisfy { ASCII.isLowerAlphanumeric($0) || $0 == ASCII.hyphen || $0 == ASCII.dot || $0 == ASCII.slash }
      && !["true", "false", "null", "yes", "no", "on", "off", "y", "n"].contains(text)
    if isPlain { return text }
    let escaped = text.unicodeScalars.map { scalar -> String in
      if scalar == "\"" || scalar == "\\" { return "\\\(scalar)" }
      return scalar.steersTerminals ? "?" : "\(scalar)"
    }
    return "\"\(escaped.joined())\""
  }

  private static func oneLine(_ text: String) -> String {
    String(String.UnicodeScalarView(text.unicodeScalars.map { $0.steersTerminals ? " " : $0 }))
  }
}
