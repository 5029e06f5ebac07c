/// The labels by which a workload's node tells the others of its part in a failover. Earlier versions take them for any label.
public enum FailoverLabels {
  /// Connections to the workload end when it turns unhealthy.
  public static let endsConnections: String = "mesh-node.io/ends-connections"
  private static let servicePrefix: String = "service.mesh-node.io/"

  /// Of a further service that the workload belongs to. Its value is the result of the service's check.
  public static func key(ofService name: String) -> String { servicePrefix + name }
  public static func value(isPassing: Bool) -> String { isPassing ? "healthy" : "unhealthy" }
  /// Only a node writes these.
  public static func isResult(_ key: String) -> Bool { key.hasPrefix(servicePrefix) }

  /// By service, whether its check passes.
  public static func results(in labels: [String: String]) -> [String: Bool] {
    var results: [String: Bool] = [:]
    for (key, text) in labels where isResult(key) {
      results[String(key.dropFirst(servicePrefix.count))] = text == value(isPassing: true)
    }
    return results
  }
}

extension WorkloadRecord {
  /// The service that it was registered with, and those that it has checks for.
  public var serviceNames: [String] {
    guard let service else { return [] }
    return checkedServices.isEmpty ? [service] : [service] + checkedServices.keys.filter { $0 != service }
  }

  /// As an endpoint of a service of its namespace.
  public func health(inService name: String) -> EndpointHealth {
    checkedServices[name] == false && (health == .healthy || health == .unreachable) ? .unhealthy : health
  }
}
