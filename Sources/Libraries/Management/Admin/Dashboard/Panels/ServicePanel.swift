import AdminProtocol
import Cluster
import Consensus
import Inspection
import MeshActors
import MeshObjects
import Primitives
import Proxy
import ReleaseControl
import SnapshotModel

/// The data of the dashboard's page for one service.
struct ServiceView: Encodable {
  struct Version: Encodable {
    var name: String
    /// Percent of the requests.
    var share: Double
    var up: Int
    var all: Int
  }
  struct EndpointView: Encodable {
    /// The workload's name; empty outside the mesh.
    var name: String
    var address: String
    var version: String
    var node: String
    var via: String
    var health: String
    var level: Int
    var rate: Double
    var failed: Double
    var p99: Double?
  }
  /// The requests of the last minute that took one route.
  struct RouteTraffic: Encodable {
    var name: String
    var requests: UInt64
    var retries: UInt64
    /// Percent of the attempts.
    var failed: Double
    /// Percent of the requests.
    var clientErrors: Double
    var p99: Double?
  }
  /// A traffic policy of the service, with the object that sets it.
  struct Policy: Encodable {
    var name: String
    var value: String
    var object: String?
  }
  /// Configuration of the service that has no effect.
  struct Ignored: Encodable {
    var object: String
    var message: String
  }

  var id: String
  var name: String
  var kind: String
  var host: String
  /// Nil if the service has no known port.
  var port: UInt16?
  var level: Int
  /// Whether the service's traffic is TCP connections, for which there is no status or latency.
  var isTCP: Bool
  var series: RecentSeries
  var changes: [ClusterEvent]
  var versions: [Version]
  var release: ReleaseInfo?
  var rules: [ServiceRule]
  var routes: [RouteTraffic]
  var endpoints: [EndpointView]
  var policies: [Policy]
  var ignored: [Ignored]
  var failures: [DashboardFailure]
}

/// Shows one service: its traffic, endpoints, routes and policies.
struct ServicePanel {
  let cluster: ClusterRuntime
  let proxy: ProxyRuntime
  let snapshots: SnapshotPublisher
  let meshTraffic: TrafficCollection
  let overviewCache: OverviewCache
  let clock: WallClock
  let releases: Releases
  let requestsPanel: RequestsPanel

  /// Returns nil if there is no such service.
  ///
  /// - Parameter id: the service's `namespace/name`.
  func service(named id: String) async -> ServiceView? {
    let overview = await overviewCache.overview()
    guard let index = overview.graph.index(of: id) else { return nil }
    async let histories = meshTraffic.history(of: id)
    async let rules = meshTraffic.rules(of: id)
    async let calls = meshTraffic.breakdown(of: [id])
    async let latest = requestsPanel.failures(of: id)
    async let release = releases.info(of: id)
    let places = overview.endpoints.places[id] ?? []
    async let receivedRequests = meshTraffic.received(by: Self.workloads(at: places))
    let service = overview.graph.services[index]
    let snapshot = proxy.snapshot
    let compiled = snapshot?.service(withID: id).flatMap { snapshot?.services[$0] }
    let history: CallHistory = await histories
    // The first series has the calls to the service, the second its own calls. A gateway has no callers inside the mesh.
    let numbers = service.callers.isEmpty ? history.series[1] : history.series[0]
    let shares = overview.graph.shares(of: index)
    let received = await receivedRequests
    let breakdown = await calls
    let byReplica = breakdown.sums { $0.called == service.party ? [$0.replica, $0.toNode] : nil }
    let problems = ServiceProblems(of: id, in: overview.health)
    return ServiceView(
      id: id, name: service.party.name, kind: "\(service.party.kind)", host: compiled?.host ?? service.party.name,
      port: compiled?.ports.first?.number
        ?? (service.party.kind == .gateway ? snapshot?.gateways.first { !$0.role.isUDP }?.port : nil),
      level: overview.health.services[index].rawValue, isTCP: Self.isTCP(compiled, numbers),
      series: RecentSeries(ofService: numbers, wholeSince: history.wholeSince, at: clock.milliseconds()),
      changes: changes(touching: service.party, overview.traffic.events),
      versions: zip(service.versions, shares).map { version, share in
        ServiceView.Version(
          name: version.name, share: DashboardTable.short(share), up: version.endpointsUp,
          all: overview.endpoints.count(of: id, version: version.name))
      }, release: await release, rules: await rules, routes: Self.routes(to: service.party, breakdown),
      endpoints: places.map { endpoint($0, of: id, received[$0.workload], byReplica, problems, overview) },
      policies: compiled.flatMap { service in snapshot.map { Self.policies(of: service, $0) } } ?? [],
      ignored: await ignored(compiled?.host), failures: await latest)
  }

  /// Decides from the service's calls or, if there are none, from its ports.
  private static func isTCP(_ service: Service?, _ numbers: [CallNumbers]) -> Bool {
    if numbers.contains(where: { $0.requests > 0 }) { return numbers.allSatisfy { $0.durations.percentile(0.5) == nil } }
    guard let ports = service?.ports, !ports.isEmpty else { return service?.udpPorts.isEmpty == false }
    return ports.allSatisfy { !$0.protocol.isHTTP && $0.protocol != .auto }
  }

  /// The `namespace/name` of the workloads at these places, by node.
  private static func workloads(at places: [ServiceEndpoints.Place]) -> [NodeName: [String]] {
    places.reduce(into: [:]) { found, place in
      if let node = place.node { found[node, default: []].append(String(place.workload.prefix { $0 != "@" })) }
    }
  }

  private static func routes(to party: CallParty, _ breakdown: CallBreakdown) -> [ServiceView.RouteTraffic] {
    let all = breakdown.sums { $0.called == party ? $0.route : nil }.map { name, totals in
      ServiceView.RouteTraffic(
        name: name, requests: totals.requests, retries: totals.retries, failed: totals.failedPercent,
        clientErrors: totals.clientErrorPercent, p99: totals.durations.percentile(0.99).map(DashboardTable.short))
    }
    func rank(_ route: ServiceView.RouteTraffic) -> (Int, String) { (route.failed > 0 ? 0 : 1, route.name) }
    return Array(all.sorted { rank($0) < rank($1) }.prefix(DashboardLimits.callRowsMax))
  }

  /// One row of the table of endpoints: its health, and its traffic as its own node and its callers count it.
  ///
  /// - Parameter byReplica: the callers' counts, keyed by the replica's name (or else its address) and its node.
  private func endpoint(
    _ place: ServiceEndpoints.Place, of id: String, _ received: ReceivedRequests?, _ byReplica: [[String]: CallTotals],
    _ problems: ServiceProblems, _ overview: MeshOverview
  ) -> ServiceView.EndpointView {
    let key = MeshHealth.Facts.EjectedEndpoint(service: id, address: place.address, node: place.node?.string)
    let ejected = overview.traffic.ejected[key] ?? []
    let health = ejected.isEmpty ? place.health.rawValue : "ejected by \(ejected.sorted().joined(separator: ", "))"
    let isUp = place.health == .healthy && ejected.isEmpty
    let level: HealthLevel = problems.blamed[place.workload] ?? (isUp ? .usual : .atRisk)
    // Only the callers' nodes know of the attempts that never arrived.
    let sent = byReplica[[place.name.isEmpty ? place.address : place.name, place.node?.string ?? ""]]
    return ServiceView.EndpointView(
      name: place.name, address: place.address, version: place.version, node: place.node?.string ?? "", via: place.via,
      health: isUp ? problems.remark(on: place.workload) ?? health : health,
      level: level.rawValue, rate: DashboardTable.short(received?.rate ?? 0),
      failed: sent?.failedPercent ?? DashboardTable.short((received?.failedShare ?? 0) * 100),
      p99: received?.p99.map(DashboardTable.short))
  }

  /// Changes of objects that carry the service's name.
  private func changes(touching party: CallParty, _ events: [ClusterEvent]) -> [ClusterEvent] {
    let revisions = cluster.view.control.revisions.all.filter { revision in
      revision.changes.contains { $0.key.name == party.name && $0.key.namespace == party.namespace }
    }
    let numbers = Set(revisions.map(\.number.number))
    return events.reversed().filter { event in event.revision.map { numbers.contains($0) } ?? false }
  }

  /// The traffic policies of the service's first cluster without a subset, whose name has the form `outbound|PORT||HOST`.
  private static func policies(of service: Service, _ snapshot: MeshSnapshot) -> [ServiceView.Policy] {
    let index = snapshot.clusters.indices.first { index in
      snapshot.clusters.name(index).hasSuffix("||\(service.host)")
    }
    guard let cluster = index.map({ snapshot.clusters.peek($0) }) else { return [] }
    let rule = cluster.destinationRule.map { "DestinationRule \($0)" }
    let ejection = cluster.outlierDetection.map { policy in
      let errors = policy.consecutive5xx.map { "\($0) server errors in a row" } ?? "too many errors"
      return "\(Int(policy.baseEjectionTime.inSeconds)) s after \(errors)"
    }
    let pool = cluster.connectionPool
    let limits = [
      pool.maxConnections.map { "\($0) connections" }, pool.maxRequests.map { "\($0) requests" },
      pool.maxPendingRequests.map { "\($0) waiting" },
    ].compactMap { $0 }
    let tls =
      switch cluster.tls {
      case .automatic, .istioMutual: service.isExternal ? "no: outside the mesh" : "between nodes, always"
      case .disabled: "disabled"
      case .simple: "one-way TLS"
      case .mutual: "with a certificate of its own"
      }
    let connections =
      limits.isEmpty
      ? ServiceView.Policy(name: "Connections", value: "no limit", object: nil)
      : ServiceView.Policy(name: "Connections", value: "at most \(limits.joined(separator: ", "))", object: rule)
    return [
      ServiceView.Policy(name: "Load balancing", value: Self.words(for: cluster.loadBalancer.algorithm), object: rule),
      ServiceView.Policy(name: "Mutual TLS", value: tls),
      ServiceView.Policy(name: "Outlier detection", value: ejection ?? "none", object: ejection == nil ? nil : rule),
      connections,
    ]
  }

  private static func words(for algorithm: LoadBalancerPolicy.Algorithm) -> String {
    switch algorithm {
    case .leastRequest: "least requests"
    case .roundRobin: "round robin"
    case .random: "random"
    case .passthrough: "passthrough"
    case .consistentHash: "consistent hashing"
    }
  }

  private func ignored(_ host: String?) async -> [ServiceView.Ignored] {
    guard let host else { return [] }
    return (await snapshots.serving?.findings ?? []).filter { $0.hosts.contains(host) }.map { finding in
      ServiceView.Ignored(
        object: "\(finding.object)", message: "\(finding.path.isEmpty ? "" : "\(finding.path): ")\(finding.reason)")
    }
  }
}
