import Admin

/// The calls of the last minutes that depend on workloads which are about to be detached.
struct BrokenCalls {
  private let client: AdminClient?
  private let services: [(namespace: String, name: String)]
  private let edges: [EdgeTraffic]

  /// Without a running node it knows none.
  init(of services: [(namespace: String, name: String)], client: AdminClient?) {
    self.client = client
    self.services = services
    edges = ((try? client?.call(AdminAPI.traffic))?.edges ?? []).filter(\.mutualTLS)
  }

  /// For when the workloads have gone.
  var warnings: [String] {
    guard !edges.isEmpty else { return [] }
    let serving = ((try? client?.call(AdminAPI.workloads)) ?? []).filter { $0.health != "leaving" }
    return services.flatMap { namespace, name in
      let hasOthers = serving.contains { $0.namespace == namespace && $0.service == name }
      let callers = edges.filter { $0.destinationNamespace == namespace && $0.destination == name && !hasOthers }
        .map { "\($0.sourceNamespace)/\($0.source)" }
      let called = edges.filter { $0.sourceNamespace == namespace && $0.source == name }
        .map { "\($0.destinationNamespace)/\($0.destination)" }
      return [
        (callers, "\(namespace)/\(name) has no workload left, so calls to its name in the mesh fail; its callers are"),
        (called, "\(namespace)/\(name) loses the mesh's names and its identity; it has called"),
      ].filter { !$0.0.isEmpty }.map { "\($1) \(Set($0).sorted().joined(separator: ", "))" }
    }
  }
}
