/// Objects that select workloads, one of each kind, as users write them.
enum PolicyTexts {
  static let kinds = [
    "PeerAuthentication", "RequestAuthentication", "AuthorizationPolicy", "Telemetry", "WasmPlugin", "TrafficExtension",
    "ProxyConfig", "EnvoyFilter",
  ]

  /// - Parameter number: makes one text of a kind differ from another.
  static func text(_ kind: String, namespace: String = "default", app: String, number: UInt64 = 1) -> String {
    let labels = "{app: \(app)}"
    let selector = kind == "EnvoyFilter" ? "workloadSelector: {labels: \(labels)}" : "selector: {matchLabels: \(labels)}"
    let (version, spec) = body(kind, number)
    return """
      {apiVersion: \(version), kind: \(kind), metadata: {name: p, namespace: \(namespace)}, spec: {\(selector), \(spec)}}
      ---

      """
  }

  private static func body(_ kind: String, _ number: UInt64) -> (version: String, spec: String) {
    switch kind {
    case "PeerAuthentication": ("security.istio.io/v1", "mtls: {mode: \(number % 2 == 0 ? "STRICT" : "PERMISSIVE")}")
    case "RequestAuthentication": ("security.istio.io/v1", "jwtRules: [{issuer: 'issuer-\(number)', jwks: '{\"keys\": []}'}]")
    case "AuthorizationPolicy":
      ("security.istio.io/v1", "action: DENY, rules: [{to: [{operation: {paths: ['/\(number)']}}]}]")
    case "Telemetry": ("telemetry.istio.io/v1", "tracing: [{randomSamplingPercentage: \(number)}]")
    case "WasmPlugin": ("extensions.istio.io/v1alpha1", "url: 'file:///plugins/\(number).wasm'")
    case "TrafficExtension": ("extensions.istio.io/v1alpha1", "lua: {inlineCode: '-- \(number)'}")
    case "ProxyConfig": ("networking.istio.io/v1beta1", "concurrency: \(number)")
    default: ("networking.istio.io/v1alpha3", "configPatches: [\(rateLimit(number))]")
    }
  }

  private static func rateLimit(_ tokens: UInt64) -> String {
    """
    {applyTo: HTTP_FILTER, match: {context: SIDECAR_INBOUND}, patch: {operation: INSERT_BEFORE, value: {\
    name: envoy.filters.http.local_ratelimit, typed_config: {"@type": type.googleapis.com/udpa.type.v1.TypedStruct, \
    type_url: type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit, value: {\
    stat_prefix: limit, token_bucket: {max_tokens: \(tokens), tokens_per_fill: 1, fill_interval: 60s}, \
    filter_enabled: {default_value: {numerator: 100, denominator: HUNDRED}}, \
    filter_enforced: {default_value: {numerator: 100, denominator: HUNDRED}}}}}}}
    """
  }
}
