/// The configuration to write instead of a filter or field of Envoy that is not translated.
enum NativeAdvice {
  /// The advice, keyed by a filter's package, a field name or an `applyTo` value.
  static let table: [(words: [String], native: String)] = [
    (["cors"], "corsPolicy of a VirtualService"),
    (["fault"], "fault of a VirtualService"),
    (["direct_response"], "directResponse of a VirtualService"),
    (["redirect"], "redirect of a VirtualService"),
    (
      ["prefix_rewrite", "regex_rewrite", "host_rewrite_literal", "host_rewrite_header", "auto_host_rewrite"],
      "rewrite of a VirtualService"
    ),
    (["request_mirror_policies"], "mirrors of a VirtualService"),
    (["match", "routes", "domains", "cluster", "weighted_clusters", "HTTP_ROUTE", "VIRTUAL_HOST"], "a VirtualService"),
    (["idle_timeout", "max_stream_duration", "max_grpc_timeout"], "timeout of a VirtualService"),
    (["timeout", "retry_policy", "hedge_policy"], "timeout and retries of a VirtualService"),
    (["suppress_envoy_headers"], "proxyHeaders.envoyDebugHeaders of the mesh's defaultConfig"),
    (["hash_policy", "stateful_session"], "loadBalancer.consistentHash of a DestinationRule"),
    (["lb_policy", "common_lb_config", "load_balancing_policy"], "loadBalancer of a DestinationRule"),
    (["circuit_breakers", "connect_timeout", "upstream_connection_options"], "connectionPool of a DestinationRule"),
    (["outlier_detection", "health_checks"], "outlierDetection of a DestinationRule"),
    (["transport_socket"], "tls of a Gateway or DestinationRule"),
    (["load_assignment", "dynamic_forward_proxy"], "a ServiceEntry"),
    (["stats", "attributegen", "stackdriver", "grpc_stats"], "metrics of a Telemetry"),
    (["tracing", "decorator"], "tracing of a Telemetry"),
    (["access_log"], "accessLogging of a Telemetry"),
    (["jwt_authn"], "a RequestAuthentication"),
    (["rbac"], "an AuthorizationPolicy"),
    (["wasm", "golang", "dynamic_modules"], "a WasmPlugin"),
    (["connection_limit", "BOOTSTRAP"], "limits of the cluster file"),
    (["filter_chains", "FILTER_CHAIN"], "a server of a Gateway"),
  ]

  /// Appends to `consequence` the advice for the first of `words` that has an entry in `table`.
  static func sentence(_ consequence: String, _ words: [String]) -> String {
    for word in words {
      var inSnakeCase: String { word.map { $0.isUppercase ? "_\($0.lowercased())" : "\($0)" }.joined() }
      let snake = word.first?.isUppercase == true ? word : inSnakeCase
      if let row = table.first(where: { $0.words.contains(snake) }) { return "\(consequence); write \(row.native) instead" }
    }
    return consequence
  }
}
