/// Objects of Istio's task "Enabling Rate Limits using Envoy", as it has them written.
public enum RateLimitTask {
  public static func filter(_ name: String, _ patches: String, selector: String = "istio: ingressgateway") -> String {
    """
    ---
    apiVersion: networking.istio.io/v1alpha3
    kind: EnvoyFilter
    metadata: { name: \(name), namespace: istio-system }
    spec:
      workloadSelector: { labels: { \(selector) } }
      configPatches:
    \(patches)

    """
  }

  public static let insertion = """
        - applyTo: HTTP_FILTER
          match: { context: GATEWAY, listener: { filterChain: { filter: { name: envoy.filters.network.http_connection_manager } } } }
          patch:
            operation: INSERT_BEFORE
            value:
              name: envoy.filters.http.ratelimit
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                domain: ratelimit
                failure_mode_deny: true
                timeout: 10s
                rate_limit_service:
                  grpc_service:
                    envoy_grpc:
                      cluster_name: outbound|8081||ratelimit.default.svc.cluster.local
                      authority: ratelimit.default.svc.cluster.local
                  transport_api_version: V3
    """

  public static let byPath = """
        - applyTo: VIRTUAL_HOST
          match: { context: GATEWAY, routeConfiguration: { vhost: { name: "", route: { action: ANY } } } }
          patch:
            operation: MERGE
            value:
              rate_limits:
                - actions:
                  - request_headers: { header_name: ":path", descriptor_key: PATH }
    """
}
