import Cluster
import MeshActors
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import Traffic

/// Addresses and certificates are those of the cluster. Ports, logins and counts are those of this node.
struct GatewaysView: Encodable {
  struct LoginRow: Encodable {
    var policy: String
    var methods: [String]
    /// Counts keyed by the metric's `event` label.
    var events: [String: Double]
    var problem: String?
  }
  struct UDPPort: Encodable {
    var place: String
    var gateways: [String]
    /// As `UDPRoute default/dns`.
    var route: String?
    var services: [String]
    var problem: String?
  }
  struct UDPTraffic: Encodable {
    var service: String
    var flows: Double
    var fromClients: Double
    var fromServers: Double
    /// Drop counts by reason, omitting zeros.
    var dropped: [String: Double]
  }
  struct ResponseRow: Encodable {
    var policy: String
    var pages: [String]
    var codings: [String]
    var replaced: Double
    var isAttached: Bool
    var problems: [String]
  }

  /// The nodes that run a gateway.
  var nodes: [String]
  var listeners: [GatewayListenerView]
  var addresses: [VIPOwnership]
  var certificates: [CertificateReport]
  var logins: [LoginRow]
  var udpPorts: [UDPPort]
  var udpTraffic: [UDPTraffic]
  var responses: [ResponseRow]
  /// The counts of compressed responses by encoding, and of uncompressed ones by reason.
  var compressed: [String: Double]
  var notCompressed: [String: Double]
}

/// Shows the gateways: listeners, routes, VIPs, ACME certificates, logins, UDP, error pages and compression.
struct GatewaysPanel {
  let cluster: ClusterRuntime
  let proxy: ProxyRuntime
  let snapshots: SnapshotPublisher
  let gatewayVIPs: GatewayVIPs
  let clock: WallClock

  func gateways() async -> GatewaysView {
    let view = cluster.view
    let serving = await snapshots.serving
    let counts = Counts(families: Array(await proxy.featureMetrics().joined()))
    let listeners: [GatewayListener] = serving?.snapshot.gateways ?? []
    return GatewaysView(
      nodes: Set(view.gateways.map(\.node.string)).sorted(),
      listeners: listeners.filter { !$0.role.isUDP }.map {
        GatewayListenerView($0, failure: Self.failure(of: $0, serving?.listeners ?? []))
      }, addresses: gatewayVIPs.holdings(in: view),
      certificates: CertificateReports(cluster.view, at: clock.seconds).all, logins: logins(at: listeners, counts),
      udpPorts: listeners.compactMap { Self.udpPort($0, serving?.listeners ?? []) }, udpTraffic: Self.udpTraffic(counts),
      responses: Self.responses(ResponsePolicyReport(serving), ResponsePolicyReport.names(in: view.control), counts),
      compressed: counts.sums(of: "mesh_responses_compressed_total", by: "coding"),
      notCompressed: counts.sums(of: "mesh_responses_not_compressed_total", by: "reason").filter { $0.value > 0 })
  }

  private func logins(at listeners: [GatewayListener], _ counts: Counts) -> [GatewaysView.LoginRow] {
    let problems: [String: String] = proxy.logins.facts.problems
    var seen: Set<String> = []
    let used: [Login] = listeners.compactMap(\.access.logins).flatMap { logins in logins.used.map { logins.all[$0] } }
    return used.filter { seen.insert($0.policy).inserted }.sorted { $0.policy < $1.policy }.map { login in
      let methods: [String?] = [
        login.oidc?.issuer, login.passwords.map { _ in "password" }, login.apiKeys.map { _ in "API key" },
      ]
      return GatewaysView.LoginRow(
        policy: login.policy, methods: methods.compactMap(\.self),
        events: counts.sums(of: "mesh_login_events_total", by: "event", where: ["policy": login.policy]),
        problem: problems[login.policy] ?? login.problem)
    }
  }

  private static func failure(of listener: GatewayListener, _ statuses: [ListenerStatus]) -> String? {
    statuses.first { $0.error != nil && $0.listener.gatewayPlace == listener.place }?.error?.description
  }

  private static func udpPort(_ listener: GatewayListener, _ statuses: [ListenerStatus]) -> GatewaysView.UDPPort? {
    guard case .udp(let routes) = listener.role else { return nil }
    let destinations: [WeightedDestination] = routes.first?.destinations ?? []
    let lack: String? =
      if routes.isEmpty {
        "no route"
      } else if destinations.contains(where: { $0.cluster == nil }) {
        "a backend is not found; its share is dropped"
      } else {
        nil
      }
    return GatewaysView.UDPPort(
      place: listener.place.name, gateways: listener.gateways,
      route: routes.first?.origin.map { "\($0.kind) \($0.namespace)/\($0.name)" },
      services: destinations.map { ClusterName.host(of: $0.clusterName) },
      problem: failure(of: listener, statuses).map { "not open: \($0)" } ?? lack)
  }

  private static func udpTraffic(_ counts: Counts) -> [GatewaysView.UDPTraffic] {
    counts.sums(of: "mesh_udp_flows", by: "destination_service").sorted { $0.key < $1.key }.map { service, flows in
      let own: [String: String] = ["destination_service": service]
      let datagrams = counts.sums(of: "mesh_udp_datagrams_total", by: "from", where: own)
      return GatewaysView.UDPTraffic(
        service: service, flows: flows, fromClients: datagrams["client"] ?? 0, fromServers: datagrams["server"] ?? 0,
        dropped: counts.sums(of: "mesh_udp_dropped_total", by: "reason", where: own).filter { $0.value > 0 })
    }
  }

  private static func responses(_ report: ResponsePolicyReport, _ names: [String], _ counts: Counts) -> [GatewaysView
    .ResponseRow]
  {
    let replaced = counts.sums(of: "mesh_response_overrides_total", by: "policy")
    let attached = Dictionary(report.policies.map { ($0.name, $0) }) { first, _ in first }
    return names.map { name in
      let policy: ResponsePolicy? = attached[name]
      return GatewaysView.ResponseRow(
        policy: name, pages: (policy?.overrides ?? []).map(\.words), codings: (policy?.compressors ?? []).map(\.library.coding),
        replaced: replaced[name] ?? 0, isAttached: policy != nil,
        problems: report.problems(of: name) + ResponsePolicyReport.missingLibraries(of: policy.map { [$0] } ?? []))
    }
  }
}

/// The metrics of all workers.
private struct Counts {
  let families: [MetricFamily]

  func sums(of name: String, by label: String, where wanted: [String: String] = [:]) -> [String: Double] {
    var sums: [String: Double] = [:]
    for family in families where family.name == name {
      for series in family.series {
        func value(_ label: String) -> String? { family.labelNames.firstIndex(of: label).map { series.labelValues[$0] } }
        guard case .number(let number) = series.value, let key = value(label), wanted.allSatisfy({ value($0.key) == $0.value })
        else { continue }
        sums[key, default: 0] += number
      }
    }
    return sums
  }
}
