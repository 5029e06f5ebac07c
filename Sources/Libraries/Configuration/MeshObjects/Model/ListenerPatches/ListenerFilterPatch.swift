import SnapshotModel

/// Reads Envoy's `Listener` and its listener filters.
private enum ListenerFilterPatch {
  /// Gateways have the function of these listener filters built in.
  private static let builtIn = ["tls_inspector", "http_inspector"]

  static func listener(_ patch: EnvoyFilter.Patch, _ value: inout Fields) -> ListenerPatch? {
    let unreadBefore = value.unread.count
    var settings = value.messages("listener_filters") { filter -> [ListenerSetting]? in
      let settings = Self.filter(patch, &filter)
      if settings == nil { filter.report.notEnforced(filter.path, "this listener filter is not translated") }
      return settings
    }.flatMap { $0 }
    if let bytes = value.bufferBytes() { settings.append(.bufferBytes(bytes)) }
    if let probes = keepAlive(&value), isForGateways(patch, "socket_options", &value) { settings.append(.keepAlive(probes)) }
    // Exact balancing is built in: each connection goes to the worker thread with the fewest connections.
    _ = value.message("connection_balance_config") { $0.has($0.spelling("exact_balance")) }
    let hasReadAnyField: Bool = value.unread.count < unreadBefore
    return hasReadAnyField ? ListenerPatch(settings) : nil
  }

  /// Returns the settings of one listener filter: none if the filter needs none here, and nil if it is not translated.
  static func filter(_ patch: EnvoyFilter.Patch, _ value: inout Fields) -> [ListenerSetting]? {
    let package = EnvoyFilterName.package(named: value.tree("name").text ?? "", config: value.tree("typed_config"))
    guard package == "proxy_protocol" else { return builtIn.contains(package) ? [] : nil }
    let isOptional = value.typedConfig("typed_config") { $0.envoyBool("allow_requests_without_proxy_protocol") }
    return isForGateways(patch, "name", &value) ? [.proxyProtocol(isOptional: isOptional ?? false)] : []
  }

  /// Whether the patch applies to gateways. If it does not, reports `field` as not enforced.
  private static func isForGateways(_ patch: EnvoyFilter.Patch, _ field: String, _ value: inout Fields) -> Bool {
    if patch.match.holds(in: .gateway) { return true }
    value.report.notEnforced(value.path / value.spelling(field), "only the listeners of gateways have this setting")
    return false
  }

  /// The options of `setsockopt` on Linux that set up TCP keepalive.
  private static func keepAlive(_ value: inout Fields) -> TCPKeepAlive? {
    var probes = TCPKeepAlive()
    var isOn = false
    _ = value.messages("socket_options") { option -> Bool? in
      option.ignore("description", "state")
      let number = option.envoyInt("int_value") ?? 0
      // Level 1 is SOL_SOCKET, with SO_KEEPALIVE (9). Level 6 is TCP, with TCP_KEEPIDLE (4), TCP_KEEPINTVL (5) and TCP_KEEPCNT (6).
      switch (option.envoyInt("level"), option.envoyInt("name")) {
      case (1, 9): isOn = number != 0
      case (6, 4): probes.time = .seconds(number)
      case (6, 5): probes.interval = .seconds(number)
      case (6, 6): probes.probes = number
      default: option.report.notEnforced(option.path, "of the socket options, those of TCP keepalive are set")
      }
      return nil
    }
    return isOn ? probes : nil
  }
}

extension PatchTranslation {
  static let listener = PatchTranslation(
    .value(of: [.listener, .listenerFilter]) { patch, value in
      if patch.applyTo == .listener { return patch.operation.merges ? ListenerFilterPatch.listener(patch, &value) : nil }
      return ListenerFilterPatch.filter(patch, &value).map { ListenerPatch($0) }
    },
    rows: Row(
      purpose: "[PROXY protocol](listeners.md#connections) at a gateway",
      patch: "`LISTENER_FILTER`, or `listener_filters` of `LISTENER`",
      translated:
        "`proxy_protocol` with `allow_requests_without_proxy_protocol`; `tls_inspector` and `http_inspector` are built in"),
    Row(
      purpose: "buffers, TCP keepalive", patch: "`LISTENER`, `MERGE`",
      translated: "`per_connection_buffer_limit_bytes`, `exact_balance`; at a gateway the `socket_options` of keepalive"))
}
