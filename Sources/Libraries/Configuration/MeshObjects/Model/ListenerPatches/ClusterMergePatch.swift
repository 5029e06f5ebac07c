import SnapshotModel

/// Reads a MERGE patch for the Envoy clusters of services.
private struct ClusterMergePatch {
  private(set) var settings: [ClusterSetting] = []
  private(set) var keyFormat: HeaderKeyFormat?

  init(_ fields: inout Fields) {
    add(fields.envoyDuration("connect_timeout").flatMap { $0 == .zero ? nil : .connectTimeout($0) })
    add(fields.envoyInt("max_requests_per_connection").map { .requestsPerConnection($0) })
    add(fields.message("upstream_connection_options") { $0.message("tcp_keepalive", Self.keepAlive) }.map { .keepAlive($0) })
    // The proxy stops reading at its own high-water mark, whatever the size of a response.
    _ = fields.bufferBytes()
    let algorithms: [String: LoadBalancerPolicy.Algorithm] = [
      "ROUND_ROBIN": .roundRobin, "LEAST_REQUEST": .leastRequest, "RANDOM": .random,
    ]
    // `has` marks the field as read. Any other algorithm stays unread, and is therefore reported as not translated.
    if let algorithm = fields.peek("lb_policy").text.flatMap({ algorithms[$0] }), fields.has(fields.spelling("lb_policy")) {
      add(.algorithm(algorithm))
    }
    let socketType = EnvoyFilterName.type(of: fields.peek("transport_socket")[snake: "typed_config"])
    if socketType?.hasSuffix("ProxyProtocolUpstreamTransport") == true {
      add(fields.message("transport_socket", Self.proxyProtocol).map { .proxyProtocol($0) })
    }
    settings += fields.message("circuit_breakers") { $0.messages("thresholds", Self.thresholds).first } ?? []
    readProtocols(&fields, choosesHTTP2: true)
    _ = fields.message("typed_extension_protocol_options") { options in
      options.typedConfig("envoy.extensions.upstreams.http.v3.HttpProtocolOptions") { readOptions(&$0) }
    }
  }

  private mutating func add(_ setting: ClusterSetting?) { if let setting { settings.append(setting) } }

  /// Reads `HttpProtocolOptions` into `settings`. The result is always nil: `typedConfig` merely needs one.
  private mutating func readOptions(_ fields: inout Fields) -> Bool? {
    readCommon(&fields)
    _ = fields.message("explicit_http_config") { readProtocols(&$0, choosesHTTP2: true) }
    if fields.message("use_downstream_protocol_config", { readProtocols(&$0, choosesHTTP2: false) }) != nil {
      add(.http2(.likeClient))
    }
    return nil
  }

  /// Reads the options of HTTP/1 and HTTP/2 into `settings`. Always returns true, so that a result of `message` shows that the
  /// enclosing field is present.
  ///
  /// - Parameter choosesHTTP2: whether the presence of `http2_protocol_options` makes every connection use HTTP/2.
  @discardableResult
  private mutating func readProtocols(_ fields: inout Fields, choosesHTTP2: Bool) -> Bool? {
    readCommon(&fields)
    _ = fields.message("http_protocol_options") { options -> Bool? in
      // These options are always on for every connection.
      for name in ["accept_http_10", "enable_trailers"] { _ = options.envoyBool(name) }
      keyFormat = HeaderKeyFormat(&options) ?? keyFormat
      return nil
    }
    _ = fields.message("http2_protocol_options") { options -> Bool? in
      if choosesHTTP2 { add(.http2(.always)) }
      add(options.envoyInt("max_concurrent_streams", in: 1...Int(Int32.max)).map { .concurrentStreams($0) })
      add(options.message("connection_keepalive", Self.pings).map { .http2KeepAlive($0) })
      return options.envoyBool("allow_connect")
    }
    return true
  }

  private mutating func readCommon(_ fields: inout Fields) {
    _ = fields.message("common_http_protocol_options") { options -> Bool? in
      add(options.envoyDuration("idle_timeout").map { .idleTimeout($0) })
      add(options.envoyDuration("max_connection_duration").map { .connectionDuration($0) })
      add(options.envoyInt("max_requests_per_connection").map { .requestsPerConnection($0) })
      return nil
    }
  }

  private static func thresholds(_ fields: inout Fields) -> [ClusterSetting]? {
    guard fields.envoyChoice("priority", ["DEFAULT", "HIGH"]) != "HIGH" else {
      // Ignore the thresholds for this routing priority: as in Istio, no route uses it.
      fields.ignoreOthers()
      return nil
    }
    // A limit of zero is not applied and is reported, because a pool cannot be closed altogether.
    func limit(_ snake: String) -> Int? {
      fields.peek(snake).number == 0 ? nil : fields.envoyInt(snake, in: 1...Int(UInt32.max))
    }
    let settings: [ClusterSetting?] = [
      limit("max_connections").map { .maxConnections($0) }, limit("max_pending_requests").map { .maxPendingRequests($0) },
      limit("max_requests").map { .maxRequests($0) }, limit("max_retries").map { .maxRetries($0) },
      fields.message("retry_budget", retryBudget).map { .retryBudget($0) },
    ]
    return settings.compactMap { $0 }
  }

  private static func retryBudget(_ fields: inout Fields) -> ConnectionPoolPolicy.RetryBudget? {
    let percent = fields.message("budget_percent") { $0.number("value", in: 0...100) ?? 0 }
    return .init(percent: percent ?? 20, minConcurrency: fields.envoyInt("min_retry_concurrency") ?? 3)
  }

  private static func keepAlive(_ fields: inout Fields) -> TCPKeepAlive? {
    TCPKeepAlive(
      time: fields.envoyInt("keepalive_time").map { .seconds($0) },
      interval: fields.envoyInt("keepalive_interval").map { .seconds($0) }, probes: fields.envoyInt("keepalive_probes"))
  }

  private static func pings(_ fields: inout Fields) -> HTTP2KeepAlive? {
    let interval = fields.envoyDuration("interval")
    let timeout = fields.envoyDuration("timeout")
    guard let interval, let timeout, interval > .zero, timeout > .zero else { return nil }
    return HTTP2KeepAlive(interval: interval, timeout: timeout)
  }

  private static func proxyProtocol(_ fields: inout Fields) -> ProxyProtocolVersion? {
    fields.ignore("name")
    return fields.typedConfig("typed_config") { transport -> ProxyProtocolVersion? in
      if transport.peek("transport_socket")["name"].text?.hasSuffix("raw_buffer") == true {
        transport.ignore("transport_socket", "transportSocket")
      }
      return transport.message("config") { $0.envoyChoice("version", ["V1", "V2"]) } == "V2" ? .v2 : .v1
    }
  }
}

extension Fields {
  /// Returns a field's raw value without marking it as read.
  fileprivate func peek(_ snake: String) -> DocumentTree {
    DocumentTree(entries.first { $0.key == snake || $0.key.lowercased() == snake.filter { $0 != "_" } }?.value)
  }
}

extension PatchTranslation {
  static let clusterMerge = PatchTranslation(
    .value(of: [.cluster]) { patch, value in
      guard patch.operation.merges else { return nil }
      let unreadBefore = value.unread.count
      let read = ClusterMergePatch(&value)
      if patch.match.context == .inbound, !read.settings.allSatisfy(\.bearsOnApplications) {
        value.report.notEnforced(
          value.path, "an application is called by the protocol of its port; write appProtocol of its Service")
      }
      if patch.operation == .merge, value.peek("circuit_breakers").exists {
        value.report.warning(
          value.path / value.spelling("circuit_breakers"),
          "these thresholds hold here; Istio appends them to its own, which Envoy goes on using",
          hint: "check the values, and write operation MERGE_AND_REPLACE_LIST")
      }
      let spelling = read.keyFormat.map {
        $0 == .preserved ? ListenerSetting.preservesCase : .capitalisesRequests(to: patch.match)
      }
      let hasReadAnyField: Bool = value.unread.count < unreadBefore
      return hasReadAnyField ? ClusterPatch(read.settings, spelling: spelling) : nil
    },
    rows: Row(
      purpose: "[connections to services](listeners.md#clusters)", patch: "`CLUSTER`, `MERGE`",
      translated:
        "`connect_timeout`, `idle_timeout`, `max_connection_duration`, `max_requests_per_connection`, `tcp_keepalive`, `lb_policy`, "
        + "`http2_protocol_options`, `use_downstream_protocol_config`, `header_key_format`, `ProxyProtocolUpstreamTransport`, "
        + "`circuit_breakers.thresholds` with `retry_budget`"))
}
