/// A value that a workload's scripts and plug-ins leave on a request, or the claims that the workload has verified.
public enum FilterValue: Hashable, Sendable {
  /// Envoy's dynamic metadata: a namespace, and the keys below it.
  case metadata([String])
  /// Envoy's filter state.
  case state(String)

  public static let claimsNamespace = "envoy.filters.http.jwt_authn"

  /// Envoy's and Istio's own filters fill these namespaces, and nothing does here.
  private static let unfilledNamespaces =
    ["istio_authn", "istio.authn", "envoy.common", "envoy.filters.network.", "envoy.filters.listener."]
    + [
      "ext_authz", "ext_proc", "rbac", "ratelimit", "header_to_metadata", "set_metadata", "json_to_metadata", "grpc_",
      "proto_",
    ].map { "envoy.filters.http.\($0)" }
  private static let unfilledState = ["envoy.", "io.istio.", "istio.", "upstream_peer", "downstream_peer"]

  /// False where only a filter of Envoy would set it.
  public var mayExist: Bool {
    switch self {
    case .metadata(let path): path.first.map { !Self.unfilledNamespaces.contains(where: $0.hasPrefix) } ?? false
    case .state(let key): key == "envoy.string" || !Self.unfilledState.contains(where: key.trimmingPrefix("wasm.").hasPrefix)
    }
  }
}
