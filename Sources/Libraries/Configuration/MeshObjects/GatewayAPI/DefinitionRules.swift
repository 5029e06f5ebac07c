import Primitives

extension GatewayAPI {
  /// CRD validation rules that decoding does not need: name formats and unique list keys. Objects that earlier releases stored in
  /// breach of them stay in force.
  struct DefinitionRules {
    private var problems: [(path: FieldPath, reason: String)] = []

    static func check(_ document: DocumentTree, into report: inout Report) {
      guard !report.isStored else { return }
      var rules = DefinitionRules()
      rules.visit(document["spec"], named: "spec", at: .spec)
      for problem in rules.problems { report.errorSparingStored(problem.path, problem.reason) }
    }

    /// Mappings with user-defined keys.
    private static let freeMappings: Set = ["labels", "annotations", "options", "matchLabels"]
    /// Lists in which no two items have the same value of a field; without a field, lists of distinct values.
    private static let listKeys: [String: String?] = [
      "headers": "name", "queryParams": "name", "set": "name", "add": "name", "perPort": "port", "remove": nil,
      "allowOrigins": nil, "allowMethods": nil, "allowHeaders": nil, "exposeHeaders": nil, "allowedHeaders": nil,
      "allowedResponseHeaders": nil, "codes": nil,
    ]
    private static let corsMethods = ["GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH", "*"]

    private mutating func refuse(_ path: FieldPath, _ reason: String) {
      if problems.count < ConfigLimits.findingsMax { problems.append((path, reason)) }
    }

    /// - Parameter name: the name of the field that holds the value. For a list item, it is the name of the list.
    private mutating func visit(_ value: DocumentTree, named name: String, at path: FieldPath) {
      if let text = value.text {
        if let form = Self.missedForm(of: text, named: name) { refuse(path, "'\(text.prefix(80))' is not \(form)") }
        return
      }
      let items = value.items
      let entries = value.entries
      if !items.isEmpty { checkList(items, named: name, at: path) }
      for (index, item) in items.enumerated() { visit(item, named: name, at: path[index]) }
      guard !entries.isEmpty, !Self.freeMappings.contains(name) else { return }
      checkMapping(value, named: name, at: path)
      for entry in entries { visit(entry.value, named: entry.key, at: path / entry.key) }
    }

    private static func missedForm(of text: String, named name: String) -> String? {
      switch name {
      case "group": text.isEmpty || NameForm.isSubdomain(text) ? nil : "an API group, such as \(GatewayAPI.group)"
      case "kind":
        text.isEmpty || (text.first?.isLetter == true && NameForm.isLabel(text.lowercased())) ? nil : "a kind, such as Service"
      case "namespace": text.isEmpty || NameForm.isLabel(text) ? nil : "a namespace: use lower-case letters, digits and '-'"
      case "sectionName": text.isEmpty || NameForm.isSubdomain(text) ? nil : "a section name"
      case "controllerName": isPrefixedName(text) ? nil : "of the form domain/path"
      case "protocol": NameForm.isLabel(text.lowercased()) || isPrefixedName(text) ? nil : "a protocol, such as HTTP"
      case "hostname": text.isEmpty || GatewayAPI.isHostname(text) ? nil : "a host name in lower case"
      case "allowHeaders", "exposeHeaders": NameForm.isFieldName(text) ? nil : "a header name"
      case "allowMethods": corsMethods.contains(text) ? nil : "one of \(corsMethods.joined(separator: ", "))"
      case "allowOrigins": isOrigin(text) ? nil : "an origin, such as https://example.com or https://*.example.com:8443"
      default: nil
      }
    }

    private mutating func checkList(_ items: [DocumentTree], named name: String, at path: FieldPath) {
      if ["allowHeaders", "allowMethods"].contains(name), items.count > 1, items.contains(where: { $0.text == "*" }) {
        refuse(path, "cannot contain '*' alongside other values")
      }
      var seen: Set<String> = []
      for (index, item) in items.enumerated() {
        guard let key = Self.key(of: item, in: name), !seen.insert(key).inserted else { continue }
        refuse(path[index], "'\(key.prefix(80))' stands twice")
      }
    }

    private static func key(of item: DocumentTree, in list: String) -> String? {
      if list == "addresses" {
        return ["IPAddress", "Hostname"].contains(item["type"].text ?? "IPAddress") ? item["value"].text : nil
      }
      guard let field = listKeys[list] else { return nil }
      return (field.map { item[$0] } ?? item).text
    }

    private mutating func checkMapping(_ mapping: DocumentTree, named name: String, at path: FieldPath) {
      let type = mapping["type"].text
      let value = mapping["value"].text
      switch name {
      case "path" where type != "RegularExpression":
        if let value, let found = Self.firstForeignCharacter(ofPath: value) {
          refuse(path / "value", "a path cannot have '\(found)': write it with a percent sign, or use type: RegularExpression")
        }
      case "addresses" where type == "Hostname":
        if let value, !value.isEmpty, !NameForm.isSubdomain(value.hasPrefix("*.") ? String(value.dropFirst(2)) : value) {
          refuse(path / "value", "'\(value.prefix(80))' is not a host name")
        }
      case "backendRef":
        let isService = (mapping["group"].text ?? "").isEmpty && (mapping["kind"].text ?? "Service") == "Service"
        if isService, !mapping["port"].exists { refuse(path / "port", "Must have port for Service reference") }
      case "rules":
        if let text = mapping["name"].text, !text.isEmpty, !NameForm.isSubdomain(text) {
          refuse(path / "name", "'\(text.prefix(80))' is not a section name")
        }
      default: break
      }
    }

    // MARK: Forms

    /// Whether the text is a domain-prefixed name, such as `example.com/name`.
    private static func isPrefixedName(_ text: String) -> Bool {
      let parts = text.split(separator: "/", maxSplits: 1).map(String.init)
      return parts.count == 2 && NameForm.isSubdomain(parts[0])
        && parts[1].utf8.allSatisfy { isPathByte($0) || $0 == ASCII.percent }
    }

    private static func isOrigin(_ text: String) -> Bool {
      guard let scheme = ["http://", "https://"].first(where: { text.hasPrefix($0) }) else { return text == "*" }
      let parts = text.dropFirst(scheme.count).split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
      return NameForm.isWildcardHost(String(parts[0])) && (parts.count == 1 || UInt16(parts[1]) != nil)
    }

    private static func isPathByte(_ byte: UInt8) -> Bool {
      NameForm.isAlphanumeric(byte) || "-/._~!$&'()*+,;=:@".utf8.contains(byte)
    }

    /// Returns the first character that RFC 3986 does not allow in a path. `%` must be followed by two hexadecimal digits.
    private static func firstForeignCharacter(ofPath path: String) -> Character? {
      path.indices.first { index in
        guard path[index] == "%" else { return !path[index].utf8.allSatisfy(isPathByte) }
        return path[index...].dropFirst().prefix(2).count { $0.isASCII && $0.isHexDigit } != 2
      }.map { path[$0] }
    }
  }
}
