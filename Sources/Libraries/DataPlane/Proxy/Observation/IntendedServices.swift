import SnapshotModel

/// The services of calls whose route leads to a subset, port or host that does not exist. Their failures count for these services.
struct IntendedServices {
  private var generation: UInt64 = .max
  /// Caches lookups, which scan all services. The keys come from the configuration, which bounds their number.
  private var byName: [String: Int?] = [:]

  /// - Parameter name: as Istio writes it, `outbound|PORT|SUBSET|HOST`.
  mutating func service(ofCluster name: String, in state: ServingState) -> Int? {
    service(name, in: state) { ClusterName($0)?.host }
  }

  /// - Parameter name: `HOST:PORT`
  mutating func service(ofVirtualHost name: String, in state: ServingState) -> Int? {
    service(name, in: state) { $0.split(separator: ":").first.map(String.init) }
  }

  private mutating func service(_ name: String, in state: ServingState, host: (String) -> String?) -> Int? {
    if generation != state.generation {
      generation = state.generation
      byName = [:]
    }
    if let known = byName[name] { return known }
    let found = host(name).flatMap { host in state.snapshot.firstService { $0.host == host } }
    byName[name] = .some(found)
    return found
  }
}
