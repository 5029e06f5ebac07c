import MeshObjects
import Primitives
import SnapshotModel

/// A virtual host with all its inputs, so that its routes can be compiled lazily and invalidated when the inputs change.
final class CachedVirtualHost: Sendable {
  let host: String
  let port: UInt16
  let domains: [String]
  let content: Lazy<HostRoutes>
  /// The rules its routes are compiled from, in their order.
  let rules: [VirtualServiceIndex.Entry]
  /// The resolved destinations of the rules.
  let dependencies: DestinationDependencies
  let findings: [Finding]

  /// A copy of another virtual host, under other domains.
  init(_ other: CachedVirtualHost, domains: [String]) {
    host = other.host
    port = other.port
    self.domains = domains
    content = other.content
    rules = other.rules
    dependencies = other.dependencies
    findings = other.findings
  }

  init(
    _ host: String, port: UInt16, domains: [String], content: Lazy<HostRoutes>, rules: [VirtualServiceIndex.Entry],
    dependencies: DestinationDependencies
  ) {
    self.host = host
    self.port = port
    self.domains = domains
    self.content = content
    self.rules = rules
    self.dependencies = dependencies
    // Unresolved destinations are reported even if the host is never called.
    findings = dependencies.haveUnresolved ? Self.unresolved(content.peek.routes, dependencies) : []
  }

  /// The virtual host's name in Istio's format.
  var name: String { "\(host):\(port)" }

  /// Returns findings for the route destinations that do not resolve to a cluster.
  private static func unresolved(_ routes: [Route], _ dependencies: DestinationDependencies) -> [Finding] {
    var result: [Finding] = []
    for route in routes {
      guard let origin = route.origin, case .forward(let destinations) = route.action else { continue }
      for destination in destinations where destination.cluster == nil {
        result.append(
          Finding(
            severity: .warning, code: Finding.Code.referenceNotFound,
            object: "\(origin.kind) \(origin.namespace)/\(origin.name)", path: (.spec / "http")[origin.rule],
            reason: "no such service, port or subset: \(destination.clusterName); requests get 503 NC",
            hosts: dependencies.hosts(ofCluster: destination.clusterName)))
      }
    }
    return result
  }
}
