/// Labels by which a node publishes a workload's role in a failover.
public enum FailoverLabels {
  /// Connections to the workload end when it turns unhealthy.
  public static let endsConnections: String = "mesh-node.io/ends-connections"
  private static let servicePrefix: String = "service.mesh-node.io/"

  /// The label key for an additional service of the workload. Its value is the result of that service's health check.
  public static func key(ofService name: String) -> String { servicePrefix + name }
  public static func value(isPassing: Bool) -> String { isPassing ? "healthy" : "unhealthy" }
  /// Whether the label holds a health check result. Only a node writes such labels.
  public static func isResult(_ key: String) -> Bool { key.hasPrefix(servicePrefix) }

  /// Whether the health check passes, by service name.
  public static func results(in labels: [String: String]) -> [String: Bool] {
    var results: [String: Bool] = [:]
    for (key, text) in labels where isResult(key) {
      results[String(key.dropFirst(servicePrefix.count))] = text == value(isPassing: true)
    }
    return results
  }
}

extension WorkloadRecord {
  /// The workload's services: the one that it registered with, and those for which it has health checks.
  public var serviceNames: [String] {
    guard let service else { return [] }
    return checkedServices.isEmpty ? [service] : [service] + checkedServices.keys.filter { $0 != service }
  }

  /// The workload's health as an endpoint of the named service in its namespace.
  public func health(inService name: String) -> EndpointHealth {
    checkedServices[name] == false && (health == .healthy || health == .unreachable) ? .unhealthy : health
  }
}
