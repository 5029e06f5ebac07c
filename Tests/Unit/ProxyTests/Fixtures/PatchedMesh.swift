import HTTPCodec
import Proxy

/// A gateway at the ports 80 and 81 and a client on n1; the application `near` on n1 and `far` on n2.
enum PatchedMesh {
  static let hosts = ["near", "far"]

  static func run<Result: Sendable>(
    _ filters: String, _ origin: Origin, options: ProxyOptions = ProxyOptions(),
    _ body: @escaping @Sendable (ConfiguredMesh) -> Result
  ) async throws -> Result {
    let servers = [80, 81].map { "{port: {number: \($0), name: http-\($0), protocol: HTTP}, hosts: ['*']}" }
    let version = "networking.istio.io/v1"
    let gateway = ConfiguredMesh.object(
      version, "Gateway", "front", "selector: {app: gateway}, servers: [\(servers[0]), \(servers[1])]")
    // Without the dot, a host would get the namespace and the domain.
    let routes = hosts.map { host in
      let route = "route: [{destination: {host: \(host)}}]"
      return ConfiguredMesh.object(
        version, "VirtualService", host,
        "hosts: [\(host).], gateways: [front], http: [{name: own, match: [{uri: {prefix: /own}}], \(route)}, {\(route)}]")
    }
    return try await ConfiguredMesh.run(
      gateway + routes.joined() + filters, [.gateway(), .client(), .server("near", origin), .server("far", origin, on: "n2")],
      options: options, body)
  }

  static func filter(_ patches: String...) -> String {
    ConfiguredMesh.object(
      "networking.istio.io/v1alpha3", "EnvoyFilter", "patches", "configPatches: [\(patches.joined(separator: ", "))]")
  }

  static func patch(_ target: String, _ operation: String, _ match: String, _ value: String) -> String {
    "{applyTo: \(target), match: {\(match)}, patch: {operation: \(operation), value: {\(value)}}}"
  }

  static func type(_ name: String) -> String { "'@type': type.googleapis.com/envoy.extensions.\(name)" }

  /// A patch of the connection manager; by default at port 80 of the gateway.
  static func manager(_ fields: String, _ context: String = "GATEWAY", port: Int = 80) -> String {
    let filter = "filterChain: {filter: {name: envoy.filters.network.http_connection_manager}}"
    return patch(
      "NETWORK_FILTER", "MERGE", "context: \(context), listener: {portNumber: \(port), \(filter)}",
      "typed_config: {\(type("filters.network.http_connection_manager.v3.HttpConnectionManager")), \(fields)}")
  }

  static func get(_ host: String, _ path: String = "/", _ fields: String...) -> String {
    "GET \(path) HTTP/1.1\r\nHost: \(host)\r\n\(fields.map { $0 + "\r\n" }.joined())\r\n"
  }
}

extension ConfiguredMesh {
  func response(at port: UInt16 = 80, to request: String) -> HTTPResponse? {
    TestClient(port: gateways[port] ?? 0).request(request)
  }
  func response(ofClientTo request: String) -> HTTPResponse? { TestClient(port: outbound["client"] ?? 0).request(request) }
}
