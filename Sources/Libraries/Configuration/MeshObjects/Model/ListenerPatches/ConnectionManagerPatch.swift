import Primitives
import SnapshotModel

/// Reads Envoy's `HttpConnectionManager`.
///
/// Istio merges a patch as protobuf does: `false`, zero and the first value of an enumeration change nothing.
struct ConnectionManagerPatch {
  private(set) var settings: [ListenerSetting] = []

  init(_ fields: inout Fields) {
    readHead(&fields)
    readHeaders(&fields)
    readClient(&fields)
    readTimes(&fields)
    settings += fields.message("common_http_protocol_options", Self.commonOptions) ?? []
    settings += fields.message("http_protocol_options", Self.http1Options) ?? []
    settings += fields.message("http2_protocol_options", Self.http2Options) ?? []
    settings += fields.messages("access_log", AccessLogPatch.read)
    settings += fields.message("local_reply_config", LocalReplyPatch.read) ?? []
    _ = fields.messages("upgrade_configs", Self.upgrade)
    if let codec = fields.envoyChoice("codec_type", ["AUTO", "HTTP1", "HTTP2", "HTTP3"]), codec != "AUTO" {
      fields.report.notEnforced(fields.path / fields.spelling("codec_type"), "every listener serves HTTP/1 and HTTP/2")
    }
  }

  private mutating func add(_ setting: ListenerSetting?) { if let setting { settings.append(setting) } }

  private mutating func add(_ setting: ListenerSetting, if snake: String, _ fields: inout Fields) {
    if fields.envoyBool(snake) == true { settings.append(setting) }
  }

  private mutating func readHead(_ fields: inout Fields) {
    add(fields.envoyInt("max_request_headers_kb", from: 1, loweredTo: ListenerLimits.headKiB).map { .headBytes($0 * 1024) })
    add(.normalizesPath, if: "normalize_path", &fields)
    if fields.envoyBool("normalize_path") == false {
      fields.report.notEnforced(
        fields.path / fields.spelling("normalize_path"),
        "as in Istio, a patch cannot switch it off; write pathNormalization of the mesh's configuration instead")
    }
    add(.mergesSlashes, if: "merge_slashes", &fields)
    let actions = [
      "IMPLEMENTATION_SPECIFIC_DEFAULT", "KEEP_UNCHANGED", "REJECT_REQUEST", "UNESCAPE_AND_REDIRECT", "UNESCAPE_AND_FORWARD",
    ]
    switch fields.envoyChoice("path_with_escaped_slashes_action", actions) {
    case "KEEP_UNCHANGED": add(.escapedSlashes(.keep))
    case "REJECT_REQUEST": add(.escapedSlashes(.reject))
    case "UNESCAPE_AND_REDIRECT": add(.escapedSlashes(.redirect))
    case "UNESCAPE_AND_FORWARD": add(.escapedSlashes(.unescape))
    default: break
    }
    add(.stripsHostPort(.matching), if: "strip_matching_host_port", &fields)
    add(.stripsHostPort(.any), if: "strip_any_host_port", &fields)
    // The parser always strips a trailing dot from the host.
    _ = fields.envoyBool("strip_trailing_host_dot")
  }

  private mutating func readHeaders(_ fields: inout Fields) {
    add(fields.headerValue("server_name").map { .serverName($0) })
    switch fields.envoyChoice("server_header_transformation", ["OVERWRITE", "APPEND_IF_ABSENT", "PASS_THROUGH"]) {
    case "APPEND_IF_ABSENT": add(.serverHeader(.appendIfAbsent))
    case "PASS_THROUGH": add(.serverHeader(.passThrough))
    default: break
    }
    add(fields.headerValue("via").map { .via($0) })
    add(fields.envoyBool("generate_request_id").map { .generatesRequestID($0) })
    add(.keepsRequestID, if: "preserve_external_request_id", &fields)
    add(.returnsRequestID, if: "always_set_request_id_in_response", &fields)
    add(.tellsPort, if: "append_x_forwarded_port", &fields)
    // The application always answers `Expect` itself.
    _ = fields.envoyBool("proxy_100_continue")
  }

  private mutating func readClient(_ fields: inout Fields) {
    if let hops = fields.envoyInt("xff_num_trusted_hops"), hops > 0 { add(.trustedHops(hops)) }
    add(.usesRemoteAddress, if: "use_remote_address", &fields)
    add(.skipsForwardedFor, if: "skip_xff_append", &fields)
    let modes = ["SANITIZE", "FORWARD_ONLY", "APPEND_FORWARD", "SANITIZE_SET", "ALWAYS_FORWARD_ONLY"]
    // This field must be honoured, because users who set SANITIZE rely on it.
    add(
      fields.envoyChoice("forward_client_cert_details", modes).flatMap(ForwardedClientCertificate.init).map {
        .clientCertificate($0)
      })
    settings +=
      fields.message("set_current_client_cert_details") { details -> [ListenerSetting]? in
        for name in ["subject", "dns", "uri"] { _ = details.envoyBool(name) }
        var told: [ListenerSetting] = []
        if details.envoyBool("cert") == true { told.append(.tellsCertificate) }
        if details.envoyBool("chain") == true { told.append(.tellsCertificateChain) }
        return told
      } ?? []
  }

  private mutating func readTimes(_ fields: inout Fields) {
    add(fields.envoyDuration("stream_idle_timeout").map { .streamIdleTimeout($0) })
    add(fields.envoyDuration("request_timeout").map { .requestTimeout($0) })
    add(fields.envoyDuration("request_headers_timeout").map { .headTimeout($0) })
  }

  private static func commonOptions(_ fields: inout Fields) -> [ListenerSetting]? {
    let actions: [String: HeadersWithUnderscores] = ["REJECT_REQUEST": .reject, "DROP_HEADER": .drop]
    let action = fields.envoyChoice("headers_with_underscores_action", ["ALLOW", "REJECT_REQUEST", "DROP_HEADER"])
    let settings: [ListenerSetting?] = [
      fields.envoyDuration("idle_timeout").map { .idleTimeout($0) },
      fields.envoyDuration("max_connection_duration").map { .connectionDuration($0) },
      fields.envoyDuration("max_stream_duration").map { .streamDuration($0) },
      fields.envoyInt("max_requests_per_connection").map { .requestsPerConnection($0) },
      fields.envoyInt("max_headers_count", from: 1, loweredTo: ListenerLimits.headerCount).map { .headerCount($0) },
      action.flatMap { actions[$0] }.map { .underscores($0) },
    ]
    return settings.compactMap { $0 }
  }

  private static func http1Options(_ fields: inout Fields) -> [ListenerSetting]? {
    // These options are always on for every listener.
    for name in ["accept_http_10", "enable_trailers", "allow_absolute_url"] { _ = fields.envoyBool(name) }
    var settings =
      HeaderKeyFormat(&fields).map { [$0 == .preserved ? ListenerSetting.preservesCase : .capitalisesResponses] } ?? []
    if let host = fields.headerValue("default_host_for_http_10") { settings.append(.defaultHost(host)) }
    return settings
  }

  private static func http2Options(_ fields: inout Fields) -> [ListenerSetting]? {
    _ = fields.envoyBool("allow_connect")
    let streams = fields.envoyInt("max_concurrent_streams", from: 1, loweredTo: ListenerLimits.concurrentStreams)
    let stream = fields.envoyInt("initial_stream_window_size", from: 65_535, loweredTo: ListenerLimits.streamWindow)
    let connection = fields.envoyInt("initial_connection_window_size", from: 65_535, loweredTo: ListenerLimits.connectionWindow)
    let settings: [ListenerSetting?] = [
      streams.map { .concurrentStreams(UInt32($0)) }, stream.map { .streamWindow(Int32($0)) },
      connection.map { .connectionWindow(Int32($0)) },
    ]
    return settings.compactMap { $0 }
  }

  /// Reports an entry of `upgrade_configs` that asks for CONNECT or disables upgrades. Others need nothing: every listener passes upgrades.
  private static func upgrade(_ fields: inout Fields) -> Bool? {
    if fields.envoyString("upgrade_type")?.uppercased() == "CONNECT" {
      fields.report.notEnforced(
        fields.path, "only outbound ports serve CONNECT; write a TCP or TLS server of a Gateway instead")
    }
    if fields.envoyBool("enabled") == false {
      fields.report.refuseNew(
        fields.path / "enabled", "upgrades pass; write an AuthorizationPolicy that denies request.headers[upgrade] instead",
        hint: UnenforcedGuard.waiverHint,
        code: Finding.Code.notEnforced)
    }
    return nil
  }
}

/// `header_key_format` of HTTP/1.
enum HeaderKeyFormat {
  case preserved, capitalised

  init?(_ options: inout Fields) {
    let format = options.message("header_key_format") { format -> HeaderKeyFormat? in
      if format.has(format.spelling("proper_case_words")) { return .capitalised }
      return format.message("stateful_formatter") { formatter -> HeaderKeyFormat? in
        formatter.ignore("name")
        _ = formatter.typedConfig("typed_config") { _ in true }
        return .preserved
      }
    }
    guard let format else { return nil }
    self = format
  }
}

extension Fields {
  /// Reads a string that the proxy will send as a header value; nil if it is empty.
  mutating func headerValue(_ snake: String) -> String? {
    guard let text = envoyString(snake), !text.isEmpty else { return nil }
    if text.utf8.allSatisfy({ $0 >= ASCII.space && $0 != ASCII.delete }) { return text }
    error(spelling(snake), "a header cannot hold control characters")
    return nil
  }
}

extension PatchTranslation {
  static let connectionManager = PatchTranslation(
    .value(of: [.networkFilter]) { patch, value in
      let config = value.tree("typed_config")
      let package = EnvoyFilterName.package(named: patch.filter ?? patch.name, config: config)
      guard patch.operation.merges, ["http_connection_manager", "tcp_proxy"].contains(package) else { return nil }
      let reportBefore = value.report
      let read = value.typedConfig(value.has("config") ? "config" : "typed_config") { fields -> ListenerPatch? in
        let unreadBefore = fields.unread.count
        let settings =
          package == "tcp_proxy"
          ? fields.envoyDuration("idle_timeout").map { [ListenerSetting.tcpIdleTimeout($0)] } ?? []
          : ConnectionManagerPatch(&fields).settings
        let hasReadAnyField: Bool = fields.unread.count < unreadBefore
        return hasReadAnyField ? ListenerPatch(settings) : nil
      }
      // If nothing was translated, drop the per-field findings: the patch is reported as a whole.
      if read == nil, !value.report.hasErrors { value.report = reportBefore }
      return read
    },
    rows: Row(
      purpose: "[limits of request heads](listeners.md#requests)", patch: managerPatch,
      translated: "`max_request_headers_kb`, `max_headers_count`, `headers_with_underscores_action`"),
    Row(
      purpose: "[paths and hosts](listeners.md#requests)", patch: managerPatch,
      translated: "`normalize_path`, `merge_slashes`, `path_with_escaped_slashes_action`, `strip_any_host_port`, "
        + "`strip_matching_host_port`, `strip_trailing_host_dot`"),
    Row(
      purpose: "HTTP/1.0, the case of header names", patch: managerPatch,
      translated: "`accept_http_10`, `default_host_for_http_10`, `enable_trailers`, `header_key_format`"),
    Row(
      purpose: "the client's address and certificate", patch: managerPatch,
      translated: "`xff_num_trusted_hops`, `use_remote_address`, `skip_xff_append`, `append_x_forwarded_port`, "
        + "`forward_client_cert_details`, `set_current_client_cert_details`"),
    Row(
      purpose: "request id, `server`, `via`", patch: managerPatch,
      translated: "`generate_request_id`, `preserve_external_request_id`, `always_set_request_id_in_response`, `server_name`, "
        + "`server_header_transformation`, `via`"),
    Row(
      purpose: "[timeouts and connections](listeners.md#connections)", patch: managerPatch,
      translated: "`idle_timeout`, `stream_idle_timeout`, `request_timeout`, `request_headers_timeout`, `max_stream_duration`, "
        + "`max_connection_duration`, `max_requests_per_connection`, `max_concurrent_streams`, HTTP/2's two window sizes"),
    Row(
      purpose: "[access log](listeners.md#access-logs)", patch: managerPatch,
      translated: "`access_log` to a file, standard output or standard error, with its format and `filter`"),
    Row(
      purpose: "[error pages](listeners.md#error-pages)", patch: managerPatch,
      translated: "`local_reply_config`: `mappers` and `body_format`"),
    Row(purpose: "idle TCP connections", patch: "`NETWORK_FILTER`, `MERGE` into `tcp_proxy`", translated: "`idle_timeout`"))

  private static let managerPatch = "`NETWORK_FILTER`, `MERGE` into `http_connection_manager`"
}
