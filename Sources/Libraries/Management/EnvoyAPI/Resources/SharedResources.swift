import SnapshotModel

/// A cluster of the snapshot in one of the forms that clients need.
struct ClusterReference: Hashable {
  enum Form: Hashable {
    case requests
    /// For gRPC calls to a port without a declared protocol.
    case http2
    case connections
    /// For gRPC without a proxy: see `EndpointLayers`.
    case proxyless(layer: Int)
  }

  let index: ClusterIndex
  var form = Form.requests

  static let layerSeparator: Character = "#"

  func name(in snapshot: MeshSnapshot) -> String {
    let name = snapshot.clusters.name(index)
    return switch form {
    case .requests, .proxyless(0): name
    case .http2: "\(name)|h2"
    case .connections: "\(name)|tcp"
    case .proxyless(let layer): "\(name)\(Self.layerSeparator)\(layer)"
    }
  }
}

/// Collects the by-products of translating a part of the snapshot.
final class Translation {
  let snapshot: MeshSnapshot
  private(set) var clusters: [String: ClusterReference] = [:]
  private(set) var limitations: Set<String> = []

  init(_ snapshot: MeshSnapshot) { self.snapshot = snapshot }

  /// Records that the client needs this cluster, and returns its xDS name.
  func use(_ index: ClusterIndex, as form: ClusterReference.Form = .requests) -> String {
    let reference = ClusterReference(index: index, form: form)
    let name = reference.name(in: snapshot)
    clusters[name] = reference
    return name
  }

  func note(_ limitation: String) { limitations.insert(limitation) }

  /// Notes the workload's plug-ins and EnvoyFilter patches that an xDS client does not get, or gets only in part.
  func noteFilters(of workload: LocalWorkload) {
    for binding in workload.filters { note("\(binding.filter.name) runs only for calls that pass the node's proxy") }
    let partial = (workload.patches?.filters ?? []).filter { filter in
      // A local rate limit without descriptors is translated in full.
      let isPlainLocalLimit: Bool = filter.effects[LocalRateLimit.self]?.descriptors.isEmpty == true
      return !filter.effects.isEmpty && filter.effects.code.isEmpty && !isPlainLocalLimit
    }
    for patch in (workload.patches?.routes.map(\.id) ?? []) + partial.map(\.id) {
      note("\(patch) holds in full only for calls that pass the node's proxy")
    }
  }
}

/// The clusters and routes shared among workloads. Unchanged ones are reused from the previous snapshot.
final class SharedResources {
  struct ClusterResources {
    let cluster: Resource
    let endpoints: Resource?
    let limitation: String?
  }

  struct Routes {
    let resource: Resource
    let clusters: [String: ClusterReference]
    let limitations: Set<String>
  }

  let snapshot: MeshSnapshot
  private var clusters: [ClusterReference: ClusterResources] = [:]
  /// By index into `MeshSnapshot.outbound`.
  private var sidecarRoutes: [Int: Routes] = [:]
  private var destinations: [Int: [String: ClusterIndex]] = [:]

  init(_ snapshot: MeshSnapshot, after old: SharedResources?) {
    self.snapshot = snapshot
    // Unchanged clusters can be reused while the settings and egress policies stay. Routes also depend on objects and services.
    guard let old, old.snapshot.settings == snapshot.settings, old.snapshot.leaving == snapshot.leaving else { return }
    clusters = old.clusters.filter { snapshot.clusters.shares($0.key.index, with: old.snapshot.clusters) }
    guard old.snapshot.revision == snapshot.revision, old.snapshot.sharing == snapshot.sharing,
      old.snapshot.services == snapshot.services
    else { return }
    func isUnchanged(_ table: Int) -> Bool {
      table < snapshot.outbound.count && snapshot.outbound[table].sharesRoutes(with: old.snapshot.outbound[table])
    }
    sidecarRoutes = old.sidecarRoutes.filter { isUnchanged($0.key) }
    destinations = old.destinations.filter { isUnchanged($0.key) }
  }

  func resources(of reference: ClusterReference) -> ClusterResources {
    if let known = clusters[reference] { return known }
    let cluster = snapshot.clusters[reference.index]
    let name = reference.name(in: snapshot)
    let made =
      if case .proxyless(let layer) = reference.form {
        GRPCCluster(cluster, snapshot).resources(named: name, layer: layer)
      } else {
        EnvoyCluster(cluster, as: reference.form, snapshot).resources(named: name)
      }
    clusters[reference] = made
    return made
  }

  func routes(ofSidecarTable table: Int) -> Routes {
    if let known = sidecarRoutes[table] { return known }
    let translation = Translation(snapshot)
    let message = EnvoyRouteTables(translation: translation).outbound(snapshot.outbound[table])
    let made = Routes(
      resource: Resource(message.name, message), clusters: translation.clusters, limitations: translation.limitations)
    sidecarRoutes[table] = made
    return made
  }

  /// The clusters that the routes of a table lead to, by name.
  func destinations(ofTable table: Int) -> [String: ClusterIndex] {
    if let known = destinations[table] { return known }
    var found: [String: ClusterIndex] = [:]
    for host in snapshot.outbound[table].ports.filter({ $0.port != OtherPorts.number }).flatMap(\.virtualHosts) {
      for index in host.compiled.routes.flatMap(\.destinations).compactMap(\.cluster) {
        found[snapshot.clusters.name(index)] = index
      }
    }
    destinations[table] = found
    return found
  }
}

extension RouteTable {
  fileprivate func sharesRoutes(with other: RouteTable) -> Bool {
    guard home == other.home else { return false }
    return ports.elementsEqual(other.ports) { a, b in
      a.port == b.port && a.virtualHosts.elementsEqual(b.virtualHosts) { $0.content === $1.content && $0.domains == $1.domains }
    }
  }
}

extension Route {
  var destinations: [WeightedDestination] { if case .forward(let all) = action { all } else { [] } }
  var hasAuthorizers: Bool { !authorizers.isEmpty || destinations.contains { !$0.authorizers.isEmpty } }
  var alternatives: [RouteMatch] { matches.isEmpty ? [RouteMatch()] : matches }
  /// The route's origin or name, for messages.
  var place: String { origin?.description ?? name }
}
