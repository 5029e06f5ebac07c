import Cluster
import Inspection
import Membership
import Primitives
import SnapshotModel

/// The endpoints of the mesh's services, from the proxy's snapshot.
struct ServiceEndpoints {
  /// One instance of an application, whatever ports it has.
  struct Place {
    var address: String
    var node: NodeName?
    /// `namespace/name@node`; empty outside the mesh.
    var workload: String
    /// The workload's namespace.
    var namespace: String
    var name: String
    var version: String
    var health: EndpointHealth
    var via: String
    /// The endpoint's site; nil for the local site.
    var site: String?
  }

  private(set) var services: [MeshGraph.Service] = []
  /// The application instances, keyed by service id.
  private(set) var places: [String: [Place]] = [:]

  init() {}

  init(_ snapshot: MeshSnapshot, _ view: ClusterView) {
    var found: [Int: [Place]] = [:]
    var seen: Set<SIMD2<Int>> = []
    for cluster in snapshot.clusters where cluster.subset == nil {
      guard let service = cluster.service else { continue }
      for endpoint in cluster.endpoints {
        // Count a workload with several ports as one endpoint.
        if let workload = endpoint.workload, !seen.insert(SIMD2(service, workload)).inserted { continue }
        found[service, default: []].append(Place(endpoint, snapshot))
      }
    }
    for index in snapshot.servicesInOrder where !snapshot.services[index].isUnlisted {
      let service = snapshot.services[index]
      let party = CallParty(service.isExternal ? .outside : .service, namespace: service.namespace, name: service.name)
      let all: [Place] = (found[index] ?? []).sorted {
        ($0.version, $0.node?.string ?? "", $0.address) < ($1.version, $1.node?.string ?? "", $1.address)
      }
      // A service gets one graph vertex per site, whichever name it is called by.
      if service.origin != .serviceImport { add(party, all.filter { $0.site == nil }) }
      for site in Set(all.compactMap(\.site)).sorted() where places[party.at(site: site).id] == nil {
        add(party.at(site: site), all.filter { $0.site == site })
      }
    }
    addGateways(view)
  }

  private mutating func addGateways(_ view: ClusterView) {
    let entries = view.registry.workloads(live: view.callableNodes).filter(\.entry.isGateway)
    for (party, entries) in Dictionary(
      grouping: entries,
      by: { placed in
        CallParty(.gateway, namespace: placed.entry.namespace.string, name: placed.entry.name.string)
      })
    {
      // A gateway with ports also appears as a service of the same name, so remove that duplicate.
      services.removeAll { $0.party == party }
      add(
        party,
        entries.map { placed in
          Place(
            address: placed.entry.address, node: placed.owner, workload: "\(party.id)@\(placed.owner)",
            namespace: party.namespace, name: party.name, version: "", health: placed.isReachable ? .healthy : .unreachable,
            via: "")
        })
    }
  }

  private mutating func add(_ party: CallParty, _ places: [Place]) {
    self.places[party.id] = places
    // A leaving endpoint does not count as missing.
    let counted = places.filter { $0.health != .leaving }
    let versions = Set(counted.map(\.version)).sorted()
    services.append(
      MeshGraph.Service(
        party, endpointsUp: counted.count { $0.health == .healthy }, endpoints: counted.count,
        versions: versions.map { version in (version, counted.count { $0.version == version && $0.health == .healthy }) }))
  }

  func count(of service: String, version: String) -> Int {
    places[service]?.count { $0.version == version && $0.health != .leaving } ?? 0
  }

  /// For each service, the chosen nodes on which it has endpoints.
  func hosts(where isChosen: (NodeName) -> Bool) -> [String: [String]] {
    places.compactMapValues { places in
      let chosen = places.compactMap(\.node).filter(isChosen)
      return chosen.isEmpty ? nil : Set(chosen.map(\.string)).sorted()
    }
  }

  /// Services that lost their last endpoint with this node.
  func orphans(of node: NodeName) -> [String] {
    places.filter { _, places in
      places.contains { $0.node == node && $0.health == .unreachable } && !places.contains { $0.health == .healthy }
    }.keys.sorted()
  }
}

extension ServiceEndpoints.Place {
  fileprivate init(_ endpoint: Endpoint, _ snapshot: MeshSnapshot) {
    let facts = endpoint.workload.map { snapshot.workloads[$0] }
    let via = if endpoint.isLocal { "in process" } else if endpoint.mesh == nil { "direct" } else { "mutual TLS" }
    self.init(
      address: AddressForm.hostPort(endpoint.address, endpoint.port), node: facts?.site == nil ? facts?.node : nil,
      workload: facts?.key ?? "", namespace: facts?.namespace ?? "", name: facts?.name ?? "",
      version: facts?.version ?? "", health: endpoint.health,
      via: via, site: facts?.site?.string)
  }
}
