import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

@Suite("Patches of listeners and clusters") struct ListenerPatchTests {
  private static let managerType =
    "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"

  private static func filter(_ target: String, _ value: String, match: String = "", operation: String = "MERGE") -> String {
    let patch = "{applyTo: \(target), match: {\(match)}, patch: {operation: \(operation), value: {\(value)}}}"
    return Fixture.object("EnvoyFilter", "patch", spec: "workloadSelector: {labels: {app: web}}\nconfigPatches: [\(patch)]")
      .replacing("istio.io/v1\n", with: "istio.io/v1alpha3\n")
  }

  private static func manager(_ fields: String, match: String = "") -> String {
    filter("NETWORK_FILTER", "typed_config: {'@type': \(managerType), \(fields)}", match: match)
  }

  private static func settings(_ text: String, at site: PatchSite = PatchSite(inbound: 9080, isTLS: true)) throws
    -> [ListenerSetting]
  {
    try Fixture.compile(text, [Fixture.workload("web")]).snapshot.localWorkloads[0].listenerPatches.settings(at: site)
  }

  @Test(arguments: [
    manager("max_request_headers_kb: 96, stream_idle_timeout: 0s"), manager("maxRequestHeadersKb: '96', streamIdleTimeout: 0s"),
    filter(
      "NETWORK_FILTER",
      "name: envoy.http_connection_manager, typedConfig: {'@type': type.googleapis.com/udpa.type.v1.TypedStruct, "
        + "type_url: \(managerType), value: {max_request_headers_kb: 96, stream_idle_timeout: 0s}}"),
  ])
  func `every spelling is read`(text: String) throws {
    #expect(Fixture.changeSet(text).findings.isEmpty)
    #expect(try Self.settings(text) == [.headBytes(96 << 10), .streamIdleTimeout(.zero)])
  }

  @Test func `the router's headers can be suppressed`() throws {
    let match = "listener: {filterChain: {filter: {name: envoy.http_connection_manager, subFilter: {name: envoy.router}}}}"
    let text = Self.filter("HTTP_FILTER", "typed_config: {suppress_envoy_headers: true}", match: match)
    #expect(Fixture.changeSet(text).findings.isEmpty)
    #expect(try Self.settings(text) == [.leavesOutDebug])
  }

  @Test func `the thresholds of the default priority are the limits of the pool`() throws {
    let limits = "max_connections: 1, maxPendingRequests: 2, max_requests: 3, max_retries: 4"
    let budget = "retry_budget: {budget_percent: {value: 12.5}}"
    let text = Self.filter(
      "CLUSTER", "circuit_breakers: {thresholds: [{priority: HIGH, max_requests: 9}, {\(limits), \(budget)}]}",
      operation: "MERGE_AND_REPLACE_LIST")
    #expect(Fixture.changeSet(text).findings.isEmpty)
    let snapshot = try Fixture.compile(text, [Fixture.workload("web")]).snapshot
    guard case .forward(let destinations)? = snapshot.routes("web", 9080, workload: 0).first?.action else {
      Issue.record("no route")
      return
    }
    let pool = snapshot.clusters[try #require(destinations.first?.cluster)].connectionPool
    #expect([pool.maxConnections, pool.maxPendingRequests, pool.maxRequests, pool.maxRetries] == [1, 2, 3, 4])
    #expect(pool.retryBudget == .init(percent: 12.5))
  }

  @Test func `tls_params change the TLS of the selected server alone`() throws {
    let servers = [443, 444].map {
      "{port: {number: \($0), name: p\($0), protocol: HTTPS}, hosts: ['*'], "
        + "tls: {mode: SIMPLE, serverCertificate: /c, privateKey: /k}}"
    }
    let parameters = "tls_maximum_protocol_version: TLSv1_2, cipher_suites: ['[A|B]'], ecdhCurves: [P-256]"
    let patch = Self.filter(
      "FILTER_CHAIN", "transport_socket: {name: tls, typed_config: {common_tls_context: {tls_params: {\(parameters)}}}}",
      match: "context: GATEWAY, listener: {portNumber: 443}")
    #expect(Fixture.changeSet(patch).findings.isEmpty)
    let text =
      patch + Fixture.object("Gateway", "a", spec: "selector: {app: web}\nservers: [\(servers.joined(separator: ", "))]")
    let gateway = try Fixture.workload("web", isGateway: true)
    let served = try Fixture.compile(text, [gateway]).snapshot.gateways.compactMap { listener -> ServerTLS? in
      if case .https(let tls) = listener.role { tls } else { nil }
    }
    #expect(served.map(\.cipherSuites) == [["A", "B"], []] && served.map(\.curves) == [["P-256"], []])
    #expect(served.map(\.maximum) == [.tls12, .tls13])
  }

  @Test func `false and zero change nothing, as in Istio`() throws {
    #expect(try Self.settings(Self.manager("merge_slashes: false, xff_num_trusted_hops: 0, use_remote_address: false")).isEmpty)
  }

  @Test func `a patch holds only in its context and at its port`() throws {
    let text = Self.manager("via: a", match: "context: SIDECAR_OUTBOUND, listener: {name: 0.0.0.0_81}")
    let sites = [PatchSite(outbound: 81), PatchSite(outbound: 80), PatchSite(inbound: 81, isTLS: true)]
    #expect(try sites.map { try Self.settings(text, at: $0) } == [[.via("a")], [], []])
    #expect(
      try Fixture.compile(text, [Fixture.workload("web")]).snapshot.localWorkloads[0].listenerPatches.first?.namedPorts == [81])
  }

  @Test(arguments: [
    (manager("via: a, drain_timeout: 1s"), "drain_timeout"), (manager("normalize_path: false"), "pathNormalization"),
    (manager("max_request_headers_kb: 8192"), "512 holds"), (manager("server_header_transformation: NONE"), "PASS_THROUGH"),
    (manager("local_reply_config: {body_format: {text_format: '100%'}}"), "%%"),
    (manager("access_log: [{name: envoy.access_loggers.http_grpc}]"), "Telemetry"),
    (manager("upgrade_configs: [{upgrade_type: websocket, enabled: false}]"), "AuthorizationPolicy"),
    (
      filter("LISTENER", "listener_filters: [{name: envoy.listener.proxy_protocol}]", match: "context: SIDECAR_INBOUND"),
      "gateways"
    ),
    (filter("CLUSTER", "connect_timeout: 1s, outlier_detection: {}"), "DestinationRule"),
    (filter("CLUSTER", "circuit_breakers: {thresholds: [{max_requests: 0}]}"), "max_requests"),
    (filter("CLUSTER", "connect_timeout: 1s", match: "cluster: {name: PassthroughCluster}"), "ServiceEntry"),
  ])
  func `a field without its effect is named`(text: String, word: String) {
    let findings = Fixture.changeSet(text).findings
    #expect(findings.contains { "\($0.path) \($0.reason) \($0.hint ?? "")".contains(word) }, "\(findings)")
  }

  @Test func `a cluster is patched for the selected client alone, as long as the patch exists`() throws {
    let options = "typed_extension_protocol_options: {envoy.extensions.upstreams.http.v3.HttpProtocolOptions: "
    let text = Self.filter(
      "CLUSTER", "connect_timeout: 2s, \(options){explicit_http_config: {http2_protocol_options: {}}}}",
      match: "context: SIDECAR_OUTBOUND, cluster: {service: api.default.svc.cluster.local}")
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(workloads: [try Fixture.workload("api"), try Fixture.workload("web")])
    func patched() -> [Bool] {
      let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
      return [("api", 1), ("web", 1), ("api", 0)].map { host, client in
        guard case .forward(let destinations)? = snapshot.routes(host, 9080, workload: client).first?.action,
          let index = destinations.first?.cluster, case let pool = snapshot.clusters[index].connectionPool
        else { return true }
        return pool.connectTimeout == .seconds(2) && pool.http2 == .always
      }
    }
    #expect(patched() == [false, false, false])
    compiler.replace(objects: Fixture.stored(text))
    #expect(patched() == [true, false, false])
    compiler.replace(objects: [])
    #expect(patched() == [false, false, false])
  }
}
