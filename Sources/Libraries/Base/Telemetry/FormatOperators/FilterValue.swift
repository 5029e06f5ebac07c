/// A per-request value that a Lua script or Wasm plug-in has set, or the request's verified JWT claims.
public enum FilterValue: Hashable, Sendable {
  /// Envoy's dynamic metadata: a namespace, and the keys below it.
  case metadata([String])
  /// Envoy's filter state.
  case state(String)

  public static let claimsNamespace = "envoy.filters.http.jwt_authn"

  /// Metadata namespaces that only Envoy's and Istio's built-in filters populate, so they are always empty in this proxy.
  private static let unfilledNamespaces =
    ["istio_authn", "istio.authn", "envoy.common", "envoy.filters.network.", "envoy.filters.listener."]
    + [
      "ext_authz", "ext_proc", "rbac", "ratelimit", "header_to_metadata", "set_metadata", "json_to_metadata", "grpc_",
      "proto_",
    ].map { "envoy.filters.http.\($0)" }
  private static let unfilledState = ["envoy.", "io.istio.", "istio.", "upstream_peer", "downstream_peer"]

  /// Whether this proxy can have the value. False if only a built-in Envoy filter would set it.
  public var mayExist: Bool {
    switch self {
    case .metadata(let path): path.first.map { !Self.unfilledNamespaces.contains(where: $0.hasPrefix) } ?? false
    case .state(let key): key == "envoy.string" || !Self.unfilledState.contains(where: key.trimmingPrefix("wasm.").hasPrefix)
    }
  }
}
