import Primitives

/// References to gateways: `mesh`, or `namespace/name`.
package enum GatewayName {
  package static let mesh = "mesh"

  package static func resolve(_ written: [String], namespace: String) -> [String] {
    written.isEmpty ? [mesh] : written.map { resolve($0, namespace: namespace) }
  }

  /// The Gateways that a resolved name may mean: Istio's, then the Gateway API's.
  static func keys(of resolved: String) -> [ObjectKey] {
    let parts = resolved.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
    guard parts.count == 2 else { return [] }
    return [ObjectKind.gateway, .kubernetesGateway].map { ObjectKey(kind: $0, namespace: parts[0], name: parts[1]) }
  }

  package static func resolve(_ name: String, namespace: String) -> String {
    if name == mesh { return mesh }
    if name.hasPrefix("./") { return "\(namespace)/\(name.dropFirst(2))" }
    if name.utf8.contains(ASCII.slash) { return name }
    // The legacy form `name.namespace…`.
    let parts = name.split(separator: ".", maxSplits: 2).map(String.init)
    return parts.count >= 2 ? "\(parts[1])/\(parts[0])" : "\(namespace)/\(name)"
  }
}
