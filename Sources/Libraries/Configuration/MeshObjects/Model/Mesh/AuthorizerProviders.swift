import Primitives
import SnapshotModel
import Telemetry

/// `envoyExtAuthzHttp` of an extension provider.
struct HTTPAuthorizer: FieldDecodable {
  let authorizer: ExternalAuthorizer
  init(_ fields: inout Fields) {
    var form = ExternalAuthorizer.HTTPForm()
    if let prefix = fields.string("pathPrefix"), !prefix.isEmpty {
      if !ExternalAuthorizer.HTTPForm.isPathPrefix(prefix) {
        fields.error("pathPrefix", "must be a path that begins with a slash")
      }
      form.pathPrefix = Array(prefix.utf8)
    }
    form.told = fields.fieldPatterns("includeRequestHeadersInCheck")
    if fields.has("includeHeadersInCheck") {
      let older = fields.fieldPatterns("includeHeadersInCheck")
      if form.told.isEmpty { form.told = older }
      fields.report.deprecated(fields.path / "includeHeadersInCheck", use: "includeRequestHeadersInCheck")
    }
    for (name, value) in fields.stringMap("includeAdditionalHeadersInCheck").sorted(by: { $0.key < $1.key }) {
      guard NameForm.isFieldName(name), value.utf8.allSatisfy({ ($0 >= ASCII.space && $0 != ASCII.delete) || $0 == ASCII.tab })
      else {
        fields.error("includeAdditionalHeadersInCheck", "'\(name.prefix(80))' and its value are no header field")
        continue
      }
      form.added.append(
        Self.field(name.lowercased(), value, at: fields.path / "includeAdditionalHeadersInCheck", &fields.report))
    }
    form.toApplication = fields.fieldPatterns("headersToUpstreamOnAllow")
    form.toClient = fields.fieldPatterns("headersToDownstreamOnAllow")
    form.toDeniedClient = fields.fieldPatterns("headersToDownstreamOnDeny")
    authorizer = ExternalAuthorizer(&fields, .http(form))
  }

  private static func field(_ name: String, _ value: String, at place: FieldPath, _ report: inout Report)
    -> HeaderOperations.Field
  {
    guard !value.utf8.contains(ASCII.percent) || CommandFormat(value)?.problems.isEmpty == true else {
      report.warning(
        place, "the value of \(name) is sent as it is written: its % is no operator that Envoy knows",
        hint: "write %% for a percent sign, or an operator such as %REQ(:path)%")
      return HeaderOperations.Field(name: Array(name.utf8), value: Array(value.utf8))
    }
    HeaderValueForm.checkOperators(value, at: place, into: &report)
    return HeaderOperations.Field(name: name, written: value)
  }
}

extension ExternalAuthorizer {
  init(_ fields: inout Fields, _ form: Form) {
    self.init(service: fields.calledService(), form: form)
    timeout = fields.duration("timeout") ?? timeout
    failsOpen = fields.bool("failOpen") ?? false
    if let status = fields.string("statusOnError"), !status.isEmpty {
      if let number = UInt16(status), (200...599).contains(number) {
        statusOnError = number
      } else {
        fields.error("statusOnError", "'\(status.prefix(20))' is no HTTP status", hint: "write one in quotes, such as \"503\"")
      }
    }
    body = fields.object("includeRequestBodyInCheck") { body in
      Body(
        bytesMax: body.requiredInt("maxRequestBytes", in: 1...ConfigLimits.heldBodyBytesMax) ?? 1,
        allowsPart: body.bool("allowPartialMessage") ?? false, isPackedAsBytes: body.bool("packAsBytes") ?? false)
    }
    clearsRoute = fields.bool("clearRouteCache") ?? false
  }
}

extension Fields {
  /// `service` and `port` of a provider.
  mutating func calledService() -> CalledService {
    let name = requiredString("service")
    let parts = name.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
    let host = String(parts.last ?? "")
    let hasGoodNamespace = parts.count < 2 || NameForm.isLabel(String(parts[0]))
    if !name.isEmpty, !NameForm.isHost(host) || !hasGoodNamespace {
      error(
        "service", "'\(name.prefix(80))' is no service",
        hint: "write [namespace/]host, such as authorizer.default.svc.cluster.local")
    }
    return CalledService(
      namespace: parts.count == 2 ? String(parts[0]) : nil,
      host: String(decoding: host.utf8.map(ASCII.lowercased), as: UTF8.self), port: writtenPort("port"))
  }

  /// Reads a port number, which may be quoted as in Istio's own examples.
  fileprivate mutating func writtenPort(_ name: String) -> UInt16 {
    let before = report.findings.count
    switch intOrString(name) {
    case .int(let number)?: return UInt16(clamping: number)
    case .string(let text)?:
      if let number = UInt16(text), number > 0 { return number }
      error(name, "'\(text.prefix(20))' is no port")
    case nil: if report.findings.count == before { error(name, "required") }
    }
    return 0
  }

  /// Reads header name patterns, in which `*` makes a prefix or suffix match.
  fileprivate mutating func fieldPatterns(_ name: String) -> [ValueMatch] {
    strings(name).enumerated().compactMap { index, text in
      let text = text.utf8.map(ASCII.lowercased)
      let stars = text.count { $0 == ASCII.asterisk }
      if text == [ASCII.asterisk] { return .present }
      if stars == 0, !text.isEmpty { return .exact(text) }
      if stars == 1, text.last == ASCII.asterisk { return .prefix(Array(text.dropLast())) }
      if stars == 1, text.first == ASCII.asterisk { return .suffix(Array(text.dropFirst())) }
      report.error((path / name)[index], "must be a name, with at most one * at its beginning or end")
      return nil
    }
  }
}

extension ExternalAuthorizer.HTTPForm {
  /// Whether the text is a valid path prefix. It may have a query, as in `/auth?group=admins&rd=`, so that the request's path becomes
  /// the value of the last parameter.
  static func isPathPrefix(_ text: String) -> Bool {
    text.utf8.first == ASCII.slash && !text.utf8.contains { $0 <= ASCII.space || $0 == ASCII.hash || $0 >= ASCII.delete }
  }
}
