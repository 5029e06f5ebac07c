import Primitives
import SnapshotModel

extension PatchTranslation {
  static let authorizer = PatchTranslation(
    .httpFilter("ext_authz", read: { $0.authorizer() }, readForRoute: { $0.routeCheck() }),
    rows: Row(
      purpose: "external authorization", patch: "`HTTP_FILTER` `ext_authz`",
      translated: "`http_service` with `path_prefix`, `headers_to_add` and the lists of allowed headers; `grpc_service`; "
        + "`allowed_headers`, `with_request_body`, `failure_mode_allow`, `status_on_error`, `clear_route_cache`. "
        + "For routes: `disabled`, `check_settings`"))
}

extension Fields {
  private static let timeout = Duration.milliseconds(200)

  /// Returns nil if the filter would not behave as in Envoy, so that it is rejected as an unenforced access control.
  fileprivate mutating func authorizer() -> InsertedAuthorizer? {
    ignore("transport_api_version", "transportApiVersion", "use_alpha", "useAlpha")
    var isFullyTranslated = true
    let sentHeaders = headerNames("allowed_headers", &isFullyTranslated)
    let overHTTP = message("http_service") { $0.httpAuthorizer(telling: sentHeaders, &isFullyTranslated) }
    let overGRPC = grpcService("grpc_service").map { cluster, service, timeout in
      var authorizer = ExternalAuthorizer(service: service ?? CalledService(host: cluster, port: 0), form: .grpc)
      authorizer.timeout = timeout ?? Self.timeout
      authorizer.told = sentHeaders
      return InsertedAuthorizer(authorizer, cluster: cluster)
    }
    let failsOpen = envoyBool("failure_mode_allow")
    let status = httpStatus("status_on_error")
    let body = checkedBody()
    let routesAgain = envoyBool("clear_route_cache")
    guard var inserted = overHTTP ?? overGRPC, isFullyTranslated else { return nil }
    let host = inserted.authorizer.service.host
    let isTargetURI: Bool = CalledService(cluster: inserted.cluster) == nil && inserted.cluster.contains(":")
    if isTargetURI, host == "localhost" || AddressForm.parse(host) != nil {
      report.notEnforced(path, "the proxy asks services by their names, and \(host) is an address")
      return nil
    }
    inserted.authorizer.failsOpen = failsOpen ?? false
    inserted.authorizer.statusOnError = status ?? 403
    inserted.authorizer.body = body
    inserted.authorizer.clearsRoute = routesAgain ?? false
    if inserted.authorizer.timeout == .zero { inserted.authorizer.timeout = .seconds(600) }
    return inserted
  }

  private mutating func httpAuthorizer(telling sentHeaders: [ValueMatch], _ isFullyTranslated: inout Bool)
    -> InsertedAuthorizer?
  {
    var form = ExternalAuthorizer.HTTPForm()
    form.told = sentHeaders
    if let prefix = envoyString("path_prefix"), !prefix.isEmpty {
      if !ExternalAuthorizer.HTTPForm.isPathPrefix(prefix) {
        // Do not fail an object that is already stored, because its authorizer must keep denying requests.
        report.errorUnlessStored(
          path / spelling("path_prefix"), "must be a path that begins with a slash", hint: "percent-encode blanks and line ends"
        )
      }
      form.pathPrefix = Array(prefix.utf8)
    }
    message("authorization_request") { request in
      form.told += request.headerNames("allowed_headers", &isFullyTranslated)
      form.added = request.messages("headers_to_add") { $0.headerValue() }
    }
    message("authorization_response") { response in
      form.toApplication = response.headerNames("allowed_upstream_headers", &isFullyTranslated)
      form.toDeniedClient = response.headerNames("allowed_client_headers", &isFullyTranslated)
      form.toClient = response.headerNames("allowed_client_headers_on_success", &isFullyTranslated)
    }
    return message("server_uri") { server in
      let uri = server.string("uri") ?? ""
      let cluster = server.requiredString("cluster")
      if case let prefix = server.spelling("path_prefix"), server.has(prefix) {
        server.report.warning(
          server.path / prefix, "Envoy has no such field here, and Istio drops it", hint: "write it beside server_uri")
      }
      let service = CalledService(cluster: cluster) ?? CalledService(target: uri) ?? CalledService(host: cluster, port: 0)
      var authorizer = ExternalAuthorizer(service: service, form: .http(form))
      authorizer.timeout = server.envoyDuration("timeout") ?? Self.timeout
      return InsertedAuthorizer(authorizer, cluster: cluster)
    }
  }

  fileprivate mutating func routeCheck() -> any PatchSettings {
    let check = message("check_settings") { settings in
      var check = InsertedAuthorizer.Check()
      check.context = settings.tree("context_extensions").textMap
      check.omitsBody = settings.envoyBool("disable_request_body_buffering") ?? false
      check.body = settings.checkedBody()
      return check
    }
    if envoyBool("disabled") == true { return DisabledFilter() }
    return check ?? InsertedAuthorizer.Check()
  }

  private mutating func checkedBody() -> ExternalAuthorizer.Body? {
    message("with_request_body") { body in
      let bytes = body.envoyInt("max_request_bytes", from: 1, loweredTo: ConfigLimits.heldBodyBytesMax)
      let allowsPart = body.envoyBool("allow_partial_message")
      let isPacked = body.envoyBool("pack_as_bytes")
      return bytes.map {
        ExternalAuthorizer.Body(bytesMax: $0, allowsPart: allowsPart ?? false, isPackedAsBytes: isPacked ?? false)
      }
    }
  }

  /// Reads a `ListStringMatcher` for names of headers. Clears `isFullyTranslated` if a pattern has to be left out.
  private mutating func headerNames(_ snake: String, _ isFullyTranslated: inout Bool) -> [ValueMatch] {
    message(snake) { list in
      list.messages("patterns") { pattern in
        let match = pattern.headerName()
        if match == nil { isFullyTranslated = false }
        return match
      }
    } ?? []
  }

  /// Reads one `StringMatcher`, ignoring case. Of regular expressions, only literal parts joined by `.*` are translated.
  private mutating func headerName() -> ValueMatch? {
    ignore("ignore_case", "ignoreCase")
    func bytes(_ text: some StringProtocol) -> [UInt8] { Array(text.lowercased().utf8) }
    let forms: [ValueMatch?] = [
      scalar("exact").map { .exact(bytes($0)) }, scalar("prefix").map { .prefix(bytes($0)) },
      scalar("suffix").map { .suffix(bytes($0)) }, scalar("contains").map { .parts([[], bytes($0), []]) },
    ]
    guard let expression = tree("safe_regex")["regex"].text ?? tree("regex").text else { return forms.compactMap(\.self).first }
    let bare = expression.trimmingPrefix("(?i)").trimmingPrefix("^").dropLast(expression.hasSuffix("$") ? 1 : 0)
    let parts = bare.split(separator: ".*", omittingEmptySubsequences: false)
    guard parts.joined().allSatisfy({ $0.isLetter || $0.isNumber || $0 == "-" || $0 == "_" }) else {
      report.notEnforced(path, "of regular expressions, only names with .* are translated; write exact or prefix instead")
      return nil
    }
    if bare == ".*" { return .present }
    return parts.count == 1 ? .exact(bytes(bare)) : .parts(parts.map(bytes))
  }
}
