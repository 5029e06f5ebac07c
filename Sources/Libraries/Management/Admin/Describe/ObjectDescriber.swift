import AdminProtocol
import Cluster
import FeatureSupport
import Inspection
import MeshActors
import MeshObjects
import Primitives
import SnapshotModel

/// Answers `describe`: the configuration that applies to one service or workload, in words.
struct ObjectDescriber {
  let cluster: ClusterRuntime
  let snapshots: SnapshotPublisher
  let overviewCache: OverviewCache
  let healthFailures: HealthFailures
  let policyDescriber: PolicyDescriber
  let serviceDirectory: ServiceDirectory

  func describe(_ query: QueryParameters) async throws -> DescriptionInfo {
    guard let serving = await snapshots.serving else {
      throw AdminFailure(code: .unavailable, message: "the proxy of node \(cluster.local.name) has no snapshot yet")
    }
    let snapshot = serving.snapshot
    let reachable = serving.reachablePorts(.ofThisHost)
    let name = query["name"] ?? ""
    let namespace = query["namespace"] ?? "default"
    switch query["kind"] {
    case "service", "svc", "services":
      let found = snapshot.firstService { service in
        service.host == name || (service.name == name && service.namespace == namespace)
      }.map { snapshot.services[$0] }
      guard let found else {
        throw AdminFailure(code: .notFound, message: "there is no service '\(name)' in namespace \(namespace)")
      }
      let problems = await ServiceProblems(of: "\(found.namespace)/\(found.name)", in: overviewCache.overview().health)
      var description = describe(found, snapshot, problems)
      let notes = await snapshots.notes(about: found.host)
      if !notes.isEmpty { description.sections.append(DescriptionInfo.Section("Not in force", notes)) }
      let behind = snapshot.localWorkloads.filter { local in
        local.services.contains { $0.map { snapshot.services[$0].host == found.host } ?? false }
      }.map { snapshot.workloads[$0.workload] }
      description.note(reachable, of: behind)
      let endpoints = snapshot.clusters.filter { $0.service.map { snapshot.services[$0].host } == found.host }.flatMap(
        \.endpoints)
      description.sections += await failedChecks(
        of: endpoints.compactMap(\.workload).map { snapshot.workloads[$0] }, in: found.name)
      return description
    case "workload", "workloads", "pod", "po":
      let found = snapshot.workloads.ofThisSite.filter { $0.namespace == namespace && ($0.name == name || $0.app == name) }
      guard !found.isEmpty else {
        throw AdminFailure(code: .notFound, message: "there is no workload '\(name)' in namespace \(namespace)")
      }
      var description = DescriptionInfo(sections: found.flatMap { describe($0, snapshot) })
      description.note(reachable, of: found.filter { $0.node == cluster.local.name })
      description.sections += await failedChecks(of: Array(found))
      return description
    case "authorizationpolicy": return try await policyDescriber.describe(namespace: namespace, name)
    default:
      throw AdminFailure.invalid("say what to describe: service NAME, workload NAME or authorizationpolicy NAME")
    }
  }

  /// The section that says why these workloads are not healthy; empty if no reason is known.
  ///
  /// - Parameter service: the service being described, for which a workload may have a separate health check.
  private func failedChecks(of workloads: [WorkloadFacts], in service: String? = nil) async -> [DescriptionInfo.Section] {
    let wanted = Set(workloads.map { [$0.namespace, $0.name, $0.node.string] })
    let listed = serviceDirectory.workloads().filter { wanted.contains([$0.namespace, $0.name, $0.node]) }
    let serviceWithFailedCheck = service.flatMap { name in
      workloads.contains { FailoverLabels.results(in: $0.labels)[name] == false } ? name : nil
    }
    let lines = await healthFailures.addingReasons(to: listed, in: serviceWithFailedCheck).compactMap { workload in
      workload.reason.map { "\(workload.name) on \(workload.node): \($0)" }
    }
    return lines.isEmpty ? [] : [DescriptionInfo.Section("Not healthy", Array(lines.prefix(AdminLimits.endpointsShownMax)))]
  }

  // MARK: Services

  private func describe(_ service: Service, _ snapshot: MeshSnapshot, _ problems: ServiceProblems) -> DescriptionInfo {
    let clusters = snapshot.clusters.filter { $0.service.map { snapshot.services[$0].host } == service.host }
    let origin =
      switch service.origin {
      case .kubernetesService: "a Service object"
      case .serviceEntry: "a ServiceEntry"
      case .registration: "registrations of workloads"
      case .serviceImport: "a ServiceExport of this site or another"
      }
    var sections = [
      DescriptionInfo.Section(
        "Service \(service.namespace)/\(service.name)",
        [
          "host: \(service.host)", "known by: \(origin)",
          "ports: "
            + service.ports.map { "\($0.number) \($0.name) (\(service.declaration(of: $0).rawValue))" }.joined(separator: ", "),
        ] + (service.addresses.isEmpty ? [] : ["addresses: \(service.addresses.joined(separator: ", "))"]))
    ]
    if let selector = ServiceSelector(of: service, in: cluster.view.control) {
      sections[0].lines.append("selector: \(selector)")
    }
    let problemLines = problems.causes.map(ProblemInfo.init).map {
      "\($0.level): \($0.message)" + ($0.remedy.map { "; \($0)" } ?? "")
    }
    sections.append(DescriptionInfo.Section("Problems", problemLines))
    sections.append(DescriptionInfo.Section("Destinations", clusters.map { Self.line($0, snapshot) }))
    sections.append(DescriptionInfo.Section("Endpoints", Self.endpoints(clusters, snapshot, problems)))
    let routed = routes(to: service.host, snapshot)
    sections.append(
      DescriptionInfo.Section("Routes", routed.isEmpty ? ["no rule routes it: requests go to the service itself"] : routed))
    sections.append(DescriptionInfo.Section("Gateways", gateways(to: service.host, snapshot)))
    return DescriptionInfo(sections: sections.filter { !$0.lines.isEmpty })
  }

  private static func line(_ cluster: Cluster, _ snapshot: MeshSnapshot) -> String {
    let healthy = cluster.endpoints.count { $0.health == .healthy }
    var parts = ["port \(cluster.port)"]
    if let subset = cluster.subset { parts.append("subset \(subset)") }
    parts.append("\(healthy) of \(cluster.endpoints.count) endpoints healthy")
    let names = Set(cluster.endpoints.compactMap { $0.workload.map { snapshot.workloads[$0].name } }).sorted()
    if !names.isEmpty { parts.append(names.prefix(8).joined(separator: ", ") + (names.count > 8 ? ", …" : "")) }
    parts.append("balanced by \(RouteText.algorithm(cluster.loadBalancer.algorithm)), TLS \(RouteText.tls(cluster.tls))")
    if let rule = cluster.destinationRule { parts.append("DestinationRule \(rule)") }
    if cluster.outlierDetection != nil { parts.append("outlier detection") }
    return parts.joined(separator: ", ")
  }

  /// Describes each endpoint's location and how it is reached. Faulty ones come first, so that truncation keeps them.
  private static func endpoints(_ clusters: [Cluster], _ snapshot: MeshSnapshot, _ problems: ServiceProblems) -> [String] {
    let lines = clusters.filter { $0.subset == nil }.flatMap(\.endpoints).map { endpoint -> (rank: Int, text: String) in
      let workload = endpoint.workload.map { snapshot.workloads[$0] }
      let name =
        workload.map { "\($0.name) on \($0.node)" + ($0.version.isEmpty ? "" : ", version \($0.version)") }
        ?? "outside the mesh"
      let way = if endpoint.isLocal { "in process" } else if endpoint.mesh == nil { "direct" } else { "mTLS" }
      let line = "\(AddressForm.hostPort(endpoint.address, endpoint.port)) \(name), \(endpoint.health.rawValue), \(way)"
      guard let remark = workload.flatMap({ problems.remark(on: $0.key) }) else { return (1, line) }
      return (0, "\(line); \(remark)")
    }
    let shown = lines.sorted { $0 < $1 }.map(\.text).removingRepeats()
    return Array(shown.prefix(AdminLimits.endpointsShownMax))
      + (shown.count > AdminLimits.endpointsShownMax ? ["\(shown.count - AdminLimits.endpointsShownMax) more"] : [])
  }

  /// Describes the distinct routes of the service's virtual hosts in this node's route tables.
  private func routes(to host: String, _ snapshot: MeshSnapshot) -> [String] {
    let lines = snapshot.outbound.flatMap { Self.lines(of: $0) { $0.domains.contains(host) } }
    return lines.removingRepeats()
  }

  private func gateways(to host: String, _ snapshot: MeshSnapshot) -> [String] {
    snapshot.gateways.flatMap { gateway in
      Self.lines(of: gateway.table) { virtualHost in
        virtualHost.routes.contains { Self.leads($0, to: host) }
      }.map { "\(gateway.gateways.joined(separator: ", ")): \($0)" }
    }.removingRepeats()
  }

  private static func lines(of table: RouteTable, where isWanted: (VirtualHost) -> Bool) -> [String] {
    table.ports.flatMap { port in
      port.virtualHosts.filter(isWanted).flatMap { host in
        host.routes.compactMap { route -> String? in
          guard let origin = route.origin else { return nil }
          let leads = destinations(of: route)
          let match = RouteText.match(route)
          let condition = match == "*" ? "" : ", \(match)"
          let arrow = leads.isEmpty ? "" : " → \(leads.joined(separator: ", "))"
          return "port \(port.port): \(origin)\(condition)\(arrow)"
        }
      }
    }
  }

  /// Compares the host in the cluster's name, so that routes to a missing cluster of that host match too.
  private static func leads(_ route: Route, to host: String) -> Bool {
    guard case .forward(let destinations) = route.action else { return false }
    return destinations.contains { ClusterName.host(of: $0.clusterName) == host }
  }

  private static func destinations(of route: Route) -> [String] {
    guard case .forward(let destinations) = route.action else { return [] }
    return destinations.map { destinations.count > 1 ? "\($0.weight) \($0.clusterName)" : $0.clusterName }
  }

  // MARK: Workloads

  private func describe(_ workload: WorkloadFacts, _ snapshot: MeshSnapshot) -> [DescriptionInfo.Section] {
    let index = snapshot.workloads.index(ofKey: Array(workload.key.utf8))
    let behind = snapshot.clusters.filter { cluster in
      cluster.subset == nil && cluster.endpoints.contains { $0.workload == index }
    }
    let labels = workload.labels.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: ", ")
    let ownEndpoints = behind.flatMap(\.endpoints).filter { $0.workload == index }
    let addresses = Set(ownEndpoints.map { AddressForm.hostPort($0.address, $0.port) }).sorted()
    var sections = [
      DescriptionInfo.Section(
        "Workload \(workload.namespace)/\(workload.name) on \(workload.node)",
        [
          "address: \(addresses.joined(separator: ", "))", "identity: \(workload.principal)", "labels: \(labels)",
          "health: \(ownEndpoints.first?.health.rawValue ?? "no endpoint of a service")",
          "locality: \(ownEndpoints.first.map { "\($0.locality)" } ?? "-"), weight \(ownEndpoints.first?.weight ?? 1)",
          "services: " + behind.map { "\($0.host):\($0.port)" }.joined(separator: ", "),
        ])
    ]
    if let local = snapshot.localWorkloads.first(where: { $0.workload == index }),
      snapshot.outbound.indices.contains(local.outbound)
    {
      let table = snapshot.outbound[local.outbound]
      let hosts = table.ports.reduce(0) { $0 + $1.virtualHosts.count }
      sections.append(
        DescriptionInfo.Section(
          "Calls",
          ["\(hosts) virtual hosts on the ports \(table.ports.map { "\($0.port)" }.joined(separator: ", "))"]
            + Self.lines(of: table) { _ in true }.removingRepeats()))
    }
    return sections
  }
}

extension DescriptionInfo {
  fileprivate mutating func note(_ ports: [ReachablePort], of workloads: [WorkloadFacts]) {
    let own = ports.filter { port in workloads.contains { $0.name == port.workload && $0.namespace == port.namespace } }
    if !own.isEmpty { sections.append(Section("Reachable past the node", own.map(\.note))) }
  }
}
