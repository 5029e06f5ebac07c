import Primitives
import SnapshotModel

struct OverrideFields: FieldDecodable {
  let value: BackendTrafficPolicy.Override

  init(_ fields: inout Fields) {
    let match: MatchFields? = fields.required("match")
    let response: PageFields? = fields.object("response")
    let redirect: GatewayAPI.Redirect? = fields.object("redirect")
    let source: ResponseOverride.Source = fields.name("source") ?? .all
    if fields.has("response") == fields.has("redirect") {
      fields.error("response", "exactly one of response or redirect must be specified")
    }
    let action =
      redirect.map { Self.action(of: $0, &fields) } ?? .page(response?.page ?? ErrorPage(status: nil, contentType: nil))
    value = BackendTrafficPolicy.Override(
      rule: ResponseOverride(source: source, statuses: match?.statuses ?? [], headers: match?.headers ?? [], action: action),
      configMap: response?.configMap)
  }

  private static func action(of redirect: GatewayAPI.Redirect, _ fields: inout Fields) -> ResponseOverride.Action {
    let place = fields.path / "redirect"
    var path: String?
    switch redirect.path {
    case .full(let full)?: path = full
    case .prefix?: fields.report.error(place / "path" / "type", "only ReplaceFullPath is supported")
    case nil: break
    }
    if let path, !path.hasPrefix("/") || path.utf8.contains(where: { $0 == ASCII.space || $0 == ASCII.hash }) {
      fields.report.error(place / "path" / "replaceFullPath", "a path begins with / and has neither blanks nor #")
    }
    if redirect.status > 302 { fields.report.error(place / "statusCode", "must be 301 or 302") }
    if redirect.scheme != nil {
      fields.report.notEnforced(place / "scheme", "the page is fetched by a route of the listener that the request came to")
    }
    return .redirect(host: redirect.hostname, port: redirect.port, path: path, status: UInt16(clamping: redirect.status))
  }
}

private struct MatchFields: FieldDecodable {
  let statuses: [ClosedRange<Int>]
  let headers: [FieldMatch]

  init(_ fields: inout Fields) {
    let written: ([StatusFields], [HeaderMatchFields]) = (fields.list("statusCodes"), fields.list("responseHeaders"))
    statuses = written.0.compactMap(\.range)
    headers = written.1.compactMap(\.match)
    if statuses.count > ResponsePolicyLimits.statuses {
      fields.error("statusCodes", "at most \(ResponsePolicyLimits.statuses)")
    }
    if headers.count > ResponsePolicyLimits.headers {
      fields.error("responseHeaders", "at most \(ResponsePolicyLimits.headers)")
    }
    if statuses.isEmpty, headers.isEmpty, !fields.report.hasErrors {
      fields.error("statusCodes", "at least one of statusCodes or responseHeaders must be specified")
    }
  }
}

private struct StatusFields: FieldDecodable {
  private enum Kind: String, CaseIterable {
    case value = "Value"
    case range = "Range"
  }

  private static func readBounds(_ fields: inout Fields) -> ClosedRange<Int>? {
    let start = fields.requiredInt("start", in: 100...999)
    let end = fields.requiredInt("end", in: 100...999)
    guard let start, let end else { return nil }
    if start < end { return start...end }
    fields.error("end", "end must be greater than start")
    return nil
  }

  let range: ClosedRange<Int>?

  init(_ fields: inout Fields) {
    let kind: Kind = fields.name("type") ?? .value
    let value = fields.int("value", in: 100...999)
    let bounds = fields.object("range", Self.readBounds)
    range = kind == .value ? value.map { $0...$0 } : bounds
    let needed = kind.rawValue.lowercased()
    if !fields.has(needed) { fields.error(needed, "\(needed) must be set for type \(kind.rawValue)") }
  }
}

private struct HeaderMatchFields: FieldDecodable {
  private enum Kind: String, CaseIterable {
    case exact = "Exact"
    case prefix = "Prefix"
    case suffix = "Suffix"
    case expression = "RegularExpression"
  }

  private static func readValue(_ fields: inout Fields) -> StringMatch? {
    let kind: Kind = fields.name("type") ?? .exact
    let text = fields.requiredString("value")
    let bytes = Array(text.utf8)
    switch kind {
    case .exact: return .exact(bytes)
    case .prefix: return .prefix(bytes)
    case .suffix:
      let quoted = text.unicodeScalars.map { "\\x{\(String($0.value, radix: 16))}" }.joined()
      return fields.checkPattern("value", ".*" + quoted).map { .regex($0) }
    case .expression: return fields.checkPattern("value", text).map { .regex($0) }
    }
  }

  let match: FieldMatch?

  init(_ fields: inout Fields) {
    let name = fields.requiredString("name")
    let value: StringMatch? = fields.required("value", Self.readValue)
    if !name.isEmpty, !NameForm.isFieldName(name) { fields.error("name", "'\(name.prefix(80))' is not a header name") }
    match = value.map { FieldMatch(name: Array(name.lowercased().utf8), match: $0) }
  }
}

private struct PageFields: FieldDecodable {
  private enum Kind: String, CaseIterable {
    case inline = "Inline"
    case reference = "ValueRef"
  }

  private struct Body: FieldDecodable {
    var inline: String?
    var configMap: String?

    init(_ fields: inout Fields) {
      let kind: Kind = fields.name("type") ?? .inline
      let text = fields.string("inline")
      let reference = fields.reference("valueRef", kind: "ConfigMap")
      if kind == .inline { inline = text } else { configMap = reference?.name }
      let needed = kind == .inline ? "inline" : "valueRef"
      if !fields.has(needed) { fields.error(needed, "\(needed) must be set for type \(kind.rawValue)") }
      if let reference, reference.kind != "ConfigMap" || !reference.group.isEmpty || reference.namespace != nil {
        fields.error("valueRef", "only a ConfigMap of the policy's namespace is supported")
      }
      if (text?.utf8.count ?? 0) > ResponsePolicyLimits.pageBytes { fields.error("inline", "a page has at most 1 MiB") }
    }
  }

  var page: ErrorPage
  let configMap: String?

  init(_ fields: inout Fields) {
    page = ErrorPage(
      status: fields.int("statusCode", in: 200...599).map { UInt16($0) }, contentType: fields.text("contentType"))
    let body = fields.object("body") as Body?
    let change = fields.object("header") as GatewayAPI.HeaderChange?
    configMap = body?.configMap
    page.body = PageText.parts(of: body?.inline ?? "")
    if let type = page.contentType, HeaderValueForm.hasControls(type) { fields.error("contentType", "has control characters") }
    guard let change else { return }
    if !change.remove.isEmpty {
      fields.report.error(fields.path / "header" / "remove", "headers of a page can only be set or added")
    }
    page.headers.set = change.set.map { HeaderOperations.Field(name: $0.name.lowercased(), written: $0.value) }
    page.headers.add = change.add.map { HeaderOperations.Field(name: $0.name.lowercased(), written: $0.value) }
  }
}
