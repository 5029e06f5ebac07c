import Inspection
import Primitives
import SnapshotModel
import Telemetry

/// Derives the caller and callee of a call from its metric labels.
struct TrafficNames {
  struct Flow {
    var call: ServiceCall
    /// The workload of this node that has received the call, as `namespace/name`.
    var receiver: String?
    /// Whether no node reports this call from the caller's side.
    var isAnonymous: Bool = false
  }

  let snapshot: MeshSnapshot?

  /// Nil for a call that was received, but not by a workload. On the receiving side, only a caller of another site is named.
  func flow(_ labels: FlowLabels) -> Flow? {
    let target = labels.destination
    if labels.reporter == .destination {
      if target.workload.isEmpty { return nil }
      let isAnonymous = labels.source.principal.isEmpty && labels.source.workload.isEmpty
      let service = labels.service.host.isEmpty ? party(target) : called(labels.service)
      let receiver = "\(target.namespace)/\(target.workload)"
      if let site = otherSite(of: labels.source) {
        let account: String = labels.source.principal.split(separator: "/").last.map(String.init) ?? ""
        let caller = CallParty(.outside, namespace: labels.source.namespace, name: account).at(site: site)
        return Flow(call: ServiceCall(caller, to: service, version: target.version), receiver: receiver, isAnonymous: true)
      }
      let call = ServiceCall(.unknown, to: service, version: target.version, protection: .none)
      return Flow(call: call, receiver: receiver, isAnonymous: isAnonymous)
    }
    let protection: ServiceCall.Protection =
      if target.workload.isEmpty { .unknown } else if target.principal.isEmpty { .none } else { .mutualTLS }
    return Flow(
      call: ServiceCall(
        party(labels.source),
        to: called(labels.service).at(site: target.workload.isEmpty ? site(serving: labels.service) : otherSite(of: target)),
        version: target.version,
        protection: protection))
  }

  /// Returns the other site that serves a service, for calls that failed before an endpoint was chosen; nil for this site.
  private func site(serving labels: ServiceLabels) -> String? {
    guard let snapshot, labels.isRegistered, let index = snapshot.firstService(where: { $0.host == labels.host }) else {
      return nil
    }
    let sites = Set(
      snapshot.workloads.lazy.filter { $0.service == labels.name && $0.namespace == labels.namespace }.map(\.site))
    // In `sites`, nil stands for this site.
    let otherSites = sites.compactMap { $0?.string }
    if ExportedService.wholeHost(of: labels.host) != nil { return otherSites.first { labels.host.hasPrefix("\($0).") } }
    if snapshot.services[index].origin == .serviceImport { return otherSites.count == 1 ? otherSites[0] : "clusterset" }
    return sites.count == 1 ? otherSites.first : nil
  }

  private func otherSite(of labels: WorkloadLabels) -> String? {
    guard !labels.cluster.isEmpty, let ownSite = snapshot?.settings.cluster, labels.cluster != ownSite else { return nil }
    return labels.cluster
  }

  /// The service or gateway that a local workload belongs to.
  private func party(_ labels: WorkloadLabels) -> CallParty {
    let local = snapshot?.localWorkloads.first { local in
      guard let facts = snapshot?.workloads[local.workload] else { return false }
      return facts.name == labels.workload && facts.namespace == labels.namespace
    }
    if local?.isGateway == true { return CallParty(.gateway, namespace: labels.namespace, name: labels.workload) }
    if let index = local?.services.lazy.compactMap({ $0 }).first, let service = snapshot?.services[index] {
      return CallParty(.service, namespace: service.namespace, name: service.name)
    }
    let name = labels.canonicalService.isEmpty ? labels.workload : labels.canonicalService
    return CallParty(.service, namespace: labels.namespace, name: name)
  }

  private func called(_ labels: ServiceLabels) -> CallParty {
    if labels.host.isEmpty { return .nowhere }
    guard labels.isRegistered else { return CallParty(.outside, namespace: "outside", name: labels.host) }
    let isExternal = snapshot?.firstService { $0.host == labels.host }.flatMap { snapshot?.services[$0].isExternal } ?? false
    return CallParty(isExternal ? .outside : .service, namespace: labels.namespace, name: labels.name)
  }
}

extension MeshSnapshot {
  /// The routes' destinations that do not exist. This compiles every route, so it is read only when requests fail for that.
  var missingDestinations: [MeshHealth.Facts.MissingDestination] {
    var found: Set<MeshHealth.Facts.MissingDestination> = []
    for route in followedTables.lazy.flatMap(\.ports).flatMap(\.virtualHosts).flatMap(\.routes) {
      guard let origin = route.origin, case .forward(let destinations) = route.action else { continue }
      for destination in destinations where destination.cluster == nil {
        let name = ClusterName.parts(of: destination.clusterName)
        let service = services.first { $0.host == name.host }
        let missingPart = name.subset.isEmpty ? "port \(name.port) of \(name.host)" : "subset \(name.subset)"
        found.insert(
          MeshHealth.Facts.MissingDestination(
            service: service.map { "\($0.namespace)/\($0.name)" } ?? name.host,
            destination: service == nil ? name.host : missingPart,
            object: "\(origin.kind) \(origin.namespace)/\(origin.name)",
            percent: destination.percent(of: destinations)))
      }
    }
    return found.sorted { ($0.service, $0.destination, $0.object) < ($1.service, $1.destination, $1.object) }
  }

  /// The subsets that this node's requests are routed to, and whose only endpoints are on nodes that cannot be reached.
  var strandedSubsets: [MeshHealth.Facts.StrandedSubset] {
    var routed: Set<ClusterIndex> = []
    for route in followedTables.lazy.flatMap(\.ports).flatMap(\.virtualHosts).filter(\.isInUse).flatMap(\.routes) {
      guard case .forward(let destinations) = route.action else { continue }
      routed.formUnion(destinations.filter { destinations.count == 1 || $0.weight > 0 }.compactMap(\.cluster))
    }
    return routed.sorted().flatMap { index -> [MeshHealth.Facts.StrandedSubset] in
      let cluster: Cluster = clusters.peek(index)
      guard let subset = cluster.subset, let service = cluster.service.map({ services[$0] }),
        !cluster.endpoints.contains(where: { $0.health == .healthy })
      else { return [] }
      let nodes = Set(
        cluster.endpoints.filter { $0.health == .unreachable }.compactMap(\.workload).map { workloads[$0].shownNode })
      return nodes.map {
        MeshHealth.Facts.StrandedSubset(service: "\(service.namespace)/\(service.name)", subset: subset, node: $0)
      }
    }
  }

  /// A gateway's requests follow only the routes of its listeners.
  private var followedTables: [RouteTable] {
    let unused = Set(localWorkloads.filter(\.isGateway).map(\.outbound))
    return outbound.indices.filter { !unused.contains($0) }.map { outbound[$0] } + gateways.map(\.table)
  }
}
