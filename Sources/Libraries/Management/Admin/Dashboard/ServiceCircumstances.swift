import Cluster
import Inspection
import Membership
import MeshActors
import Primitives
import SnapshotModel

/// Gathers what the registry and the configuration know of services that may have a problem.
struct ServiceCircumstances {
  /// How long a workload may take to start before it counts as missing.
  private static let startMilliseconds: UInt64 = 30_000

  let view: ClusterView
  let endpoints: ServiceEndpoints

  /// Adds promotions and crashed, gone or ejected replicas. For services that may have a problem, it also adds their hosts, and
  /// which replicas are unhealthy, flapping or still starting.
  ///
  /// - Parameter flapping: the workloads whose health keeps changing, as `namespace/name@node`.
  func add(to facts: inout MeshHealth.Facts, flapping: Set<String>) {
    for record in ReleaseRecord.all(in: view.control) where record.release.phase == .succeeded {
      facts.promotions[record.id] = MeshHealth.Facts.Promotion(
        version: record.release.names.candidate, time: record.release.changed)
    }
    for crash in view.registry.workloads(live: [], crashed: true) {
      facts.crashedReplicas["\(crash.entry.namespace)/\(crash.entry.service)", default: []].append(
        "\(crash.entry.name) on \(crash.owner)")
    }
    facts.goneReplicas = Set(Set(facts.breakdown.rows.map(\.source)).filter(isGone).compactMap(\.workload))
    for ejected in facts.ejected.keys { facts.ejectedReplicas[ejected] = replica(at: ejected) }
    for service in endpoints.services where service.party.kind == .service {
      let lacksEndpoints = service.endpointsUp < max(1, service.endpoints)
      guard lacksEndpoints || !flapping.isEmpty else { continue }
      let id = service.party.id
      let places = endpoints.places[id] ?? []
      if places.isEmpty {
        facts.emptySelectors[id] =
          ServiceSelector(namespace: service.party.namespace, name: service.party.name, in: view.control)?.description
      }
      facts.hosts[id] = places.compactMap(\.node?.string)
      let entries = places.compactMap { place in registryEntry(of: place).map { (place: place, entry: $0) } }
      let now = facts.now
      func isYoung(_ entry: WorkloadRegistryEntry) -> Bool {
        now - min(now, entry.createdAtMilliseconds) < Self.startMilliseconds
      }
      for (place, entry) in entries where place.health != .unreachable {
        let name = "\(entry.name) on \(place.node?.string ?? "")"
        let isSlowToStart = entry.health == .starting && !isYoung(entry)
        if entry.health == .unhealthy || isSlowToStart {
          facts.unhealthyReplicas[id, default: []].append(name)
        }
        if flapping.contains(place.workload) { facts.flappingReplicas[id, default: []].append(name) }
      }
      if !entries.isEmpty, entries.allSatisfy({ isYoung($0.entry) && $0.entry.health != .healthy }) {
        facts.youngServices.insert(id)
      }
    }
  }

  /// Whether the called replica no longer exists, although its node runs: it is neither an endpoint nor registered.
  private func isGone(_ source: CallSource) -> Bool {
    guard let node = try? NodeName(source.toNode), view.member(node)?.state.isLive == true,
      let namespace = try? DNSLabel(source.called.namespace), let name = try? DNSLabel(source.replica)
    else { return false }
    let isEndpoint: Bool =
      endpoints.places[source.called.id]?.contains { $0.node == node && $0.name == source.replica } ?? false
    return !isEndpoint && view.registry.workload(.workload(node, namespace: namespace, name: name), live: []) == nil
  }

  /// Names the replica behind an ejected endpoint. Only the address of a replica's first port is known, so the host is compared first.
  private func replica(at ejected: MeshHealth.Facts.EjectedEndpoint) -> String? {
    func host(_ address: String) -> Substring { address.prefix(upTo: address.lastIndex(of: ":") ?? address.endIndex) }
    let onSameHost = (endpoints.places[ejected.service] ?? []).filter { place in
      let isOnNode = ejected.node == nil || ejected.node == place.node?.string
      return isOnNode && host(place.address) == host(ejected.address)
    }
    let found = onSameHost.count == 1 ? onSameHost : onSameHost.filter { $0.address == ejected.address }
    guard found.count == 1, let node = found[0].node else { return nil }
    return "\(found[0].name) on \(node)"
  }

  private func registryEntry(of place: ServiceEndpoints.Place) -> WorkloadRegistryEntry? {
    guard let node = place.node, let namespace = try? DNSLabel(place.namespace), let name = try? DNSLabel(place.name) else {
      return nil
    }
    return view.registry.workload(.workload(node, namespace: namespace, name: name), live: [])?.entry
  }
}
