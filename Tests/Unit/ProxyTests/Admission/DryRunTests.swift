import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import TestSupport
import Testing

/// Policies that are only tried, by every way into a workload.
@Suite("Dry run", .serialized) struct DryRunTests {
  private static func policy(_ name: String, _ action: DryRunPolicy.Action, _ tests: AttributeTest...) -> DryRunPolicy {
    let rule = AuthorizationRule(
      sources: [], operations: [], conditions: tests, origin: .init(namespace: "default", policy: name, rule: 0))
    return DryRunPolicy(namespace: "default", name: name, action: action, rules: AuthorizationRules([rule]))
  }

  private static func has(_ attribute: CallAttribute, _ value: String) -> AttributeTest {
    AttributeTest(attribute, any: [.exact(Array(value.utf8))])
  }

  private static func access(_ policies: DryRunPolicy...) -> AccessPolicies {
    var access = AccessPolicies()
    access.requests.dryRun = policies
    access.connections.dryRun = policies
    return access
  }

  private static func logging(_ filter: String, to lines: LogLines) throws -> ProxyOptions {
    var options = ProxyOptions()
    options.accessLog = { lines.add($0) }
    let names = ["deny_shadow_engine_result", "deny_shadow_effective_policy_id", "allow_shadow_engine_result"]
    let fields = names.map { "%DYNAMIC_METADATA(envoy.filters.\(filter).rbac:istio_dry_run_\($0))%" }
    options.accessLogFormat = try AccessLogFormat(text: fields.joined(separator: " ") + "\n")
    return options
  }

  /// The series of a metric, without those that are zero.
  private static func series(_ name: String, _ metrics: [MetricFamily]) -> Set<String> {
    Set(
      (metrics.first { $0.name == name }?.series ?? []).compactMap { series in
        guard case .number(let count) = series.value, count > 0 else { return nil }
        return "\(series.labelValues.joined(separator: " ")) \(Int(count))"
      })
  }

  @Test(arguments: WaysInTests.Way.allCases)
  func `a request is answered as ever, and what a policy would have done is told`(by way: WaysInTests.Way) async throws {
    let origin = Origin.text("here")
    let lines = LogLines()
    let access = Self.access(
      Self.policy("no-get", .deny, Self.has(.method, "GET")), Self.policy("posts", .allow, Self.has(.method, "POST")))
    let metrics = WaysInTests.SeenMetrics()
    let (status, _) = try await WaysInTests.open(
      origin, access: access, options: try Self.logging("http", to: lines), metrics: metrics, expecting: 1
    ) { WaysInTests.ask(way, $0) }
    #expect(status == 200 && origin.requests.count == 1)
    #expect(
      Self.series("mesh_authorization_dry_run_total", metrics.families) == [
        "default no-get deny denied 1", "default posts allow denied 1",
      ])
    let port = way == .sidecar ? 9443 : origin.port
    #expect(
      Self.series("envoy_http_inbound_0_0_0_0_\(port)_rbac", metrics.families) == [
        "deny denied reviews-v1 default 1", "allow denied reviews-v1 default 1",
      ])
    // A copy of a request has no line of its own.
    #expect(way == .mirror || lines.text.contains("denied ns[default]-policy[no-get]-rule[0] denied"), "\(lines.text)")
  }

  @Test(arguments: WaysInTests.OpaqueWay.allCases)
  func `the same holds for opaque connections`(by way: WaysInTests.OpaqueWay) async throws {
    let origin = Origin.echo()
    let lines = LogLines()
    let client = Self.has(.principal, "cluster.local/ns/default/sa/client")
    let access = Self.access(Self.policy("clients", .allow, client), Self.policy("all", .deny))
    let metrics = WaysInTests.SeenMetrics()
    let (isReached, _) = try await WaysInTests.open(
      origin, .tcp, access: access, options: try Self.logging("network", to: lines), metrics: metrics, expecting: 1
    ) { WaysInTests.reaches(way, $0) }
    #expect(isReached)
    let verdict = way == .sidecar ? "denied" : "allowed"
    #expect(
      Self.series("mesh_authorization_dry_run_total", metrics.families) == [
        "default clients allow \(verdict) 1", "default all deny denied 1",
      ])
    #expect(
      Self.series("envoy_tcp_rbac", metrics.families) == [
        "allow \(verdict) reviews-v1 default 1", "deny denied reviews-v1 default 1",
      ])
    #expect(lines.text.contains("denied ns[default]-policy[all]-rule[0] \(verdict)"), "\(lines.text)")
  }

  /// A gateway's policies are its own, and counted at its port.
  @Test func `policies of a gateway are tried at its listener`() async throws {
    for spoken in [PortProtocol.http, .tcp] {
      let origin = spoken == .http ? Origin.text("here") : Origin.echo()
      let access = Self.access(Self.policy("edge", .deny))
      let state = WaysInTests.node(origin.port, spoken, edgeAccess: access, bystander: origin.port)
      let (isServed, metrics) = try await Self.serve(state, .gateway(port: 8000)) { port in
        let client = TestClient(port: port)
        if spoken == .http { return client.request("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n")?.status == 200 }
        client.wire.send("hello.")
        return client.wire.receive(until: "hello.") == "hello."
      }
      #expect(isServed)
      #expect(Self.series("mesh_authorization_dry_run_total", metrics) == ["default edge deny denied 1"])
      let name = spoken == .http ? "envoy_http_outbound_0_0_0_0_8000_rbac" : "envoy_tcp_rbac"
      #expect(Self.series(name, metrics) == ["deny denied client default 1"])
    }
  }

  private static func serve(
    _ state: ProxyState, _ kind: ProxyListener.Kind, _ body: @escaping @Sendable (UInt16) -> Bool
  ) async throws -> (Bool, [MetricFamily]) {
    let runtime = try ProxyRuntime(workers: 1, serving: state, seed: 7)
    let port = await runtime.publish(state).address(of: kind)?.port ?? 0
    let result = await blocking { body(port) }
    let metrics = await runtime.statistics().metrics
    await runtime.stop()
    return (result, metrics)
  }

  @Test func `a policy that changes is counted anew, and others go on`() async throws {
    let origin = Origin.text("here")
    func state(_ method: String) -> ProxyState {
      let access = Self.access(Self.policy("changing", .deny, Self.has(.method, method)), Self.policy("staying", .deny))
      return WaysInTests.node(origin.port, .http, access: access, bystander: origin.port)
    }
    let runtime = try ProxyRuntime(workers: 1, serving: state("GET"), seed: 7)
    let port = await runtime.publish(state("GET")).address(of: TestMesh.client)?.port ?? 0
    func ask() async { _ = await blocking { TestClient(port: port).request("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n") } }
    func counts() async -> Set<String> {
      Set(await runtime.dryRunCounts().map { "\($0.name) \($0.denied) \($0.allowed)" })
    }
    await ask()
    #expect(await counts() == ["changing 1 0", "staying 1 0"])
    _ = await runtime.publish(state("GET"))
    #expect(await counts() == ["changing 1 0", "staying 1 0"])
    _ = await runtime.publish(state("POST"))
    #expect(await counts() == ["changing 0 0", "staying 1 0"])
    await ask()
    #expect(await counts() == ["changing 0 1", "staying 2 0"])
    await runtime.stop()
  }
}
