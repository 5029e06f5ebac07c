/// The names and types of Envoy's filters.
enum EnvoyFilterName {
  static let connectionManager = "envoy.filters.network.http_connection_manager"
  private static let typeKeys = ["type_url", "typeUrl", "@type"]

  private static let renamed = [
    "envoy.http_connection_manager": connectionManager, "envoy.tcp_proxy": "envoy.filters.network.tcp_proxy",
    "envoy.rate_limit": "envoy.filters.http.ratelimit", "jwt-auth": "envoy.filters.http.jwt_authn",
    "envoy.health_check": "envoy.filters.http.health_check",
  ]
  private static let moved = [
    "router", "lua", "ext_authz", "cors", "fault", "buffer", "gzip", "grpc_web", "grpc_json_transcoder", "grpc_http1_bridge",
    "csrf", "ip_tagging",
  ]

  /// Today's name of a filter that had another one before Envoy 1.14.
  static func current(_ name: String) -> String {
    renamed[name] ?? moved.first { name == "envoy.\($0)" }.map { "envoy.filters.http.\($0)" } ?? name
  }

  /// The type of a `typed_config`; for a `TypedStruct`, of its content.
  static func type(of config: DocumentTree) -> String? { typeKeys.lazy.compactMap { config[$0].text }.first }

  /// Returns the filter's short name, such as `lua`, derived from its type URL or else from its name.
  static func package(named name: String, config: DocumentTree) -> String {
    let parts = (type(of: config) ?? "").split { $0 == "." || $0 == "/" }
    guard let version = parts.lastIndex(where: { $0.hasPrefix("v2") || $0.hasPrefix("v3") }), version > 0 else {
      return String(current(name).split(separator: ".").last ?? "")
    }
    let package = String(parts[version - 1])
    return ["rate_limit": "ratelimit", "local_rate_limit": "local_ratelimit"][package] ?? package
  }
}
