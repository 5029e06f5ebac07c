import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import Telemetry
import TestSupport
import Testing
import Traffic

/// Requests that are traced, as users configure it, and what a receiver in the mesh gets of them.
@Suite("Tracing", .serialized) struct TracingTests {
  private static let parent = "4bf92f3577b34da6a3ce929d0e0e4736"

  private static func configuration(_ provider: String, percentage: Int = 100, _ more: String = "") -> String {
    let mesh = "\"extensionProviders: [{name: collector, \(provider)}]\""
    return "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: \(mesh)}}\n---\n"
      + ConfiguredMesh.object(
        "telemetry.istio.io/v1", "Telemetry", "default", namespace: "istio-system",
        "tracing: [{providers: [{name: collector}], randomSamplingPercentage: \(percentage)\(more)}]")
  }

  private static let otlp = "opentelemetry: {service: collector.default.svc.cluster.local, port: 80}"
  private static let gateway =
    ConfiguredMesh.object(
      "networking.istio.io/v1", "Gateway", "entrance",
      "selector: {app: gateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['*']}]")
    + ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "entrance",
      "hosts: ['*'], gateways: [entrance], http: [{match: [{uri: {exact: /page}}], route: [{destination: {host: web}}]}]")

  /// The spans of these requests, which clients on n1 send, to `web` on n2 and `near` on n1.
  private static func spans(
    _ text: String, collector: Collector = Collector(), web: Origin = .text("here"),
    _ ask: @escaping @Sendable (ConfiguredMesh) -> [Int?]
  ) async throws -> [Collector.Span] {
    let statuses = try await ConfiguredMesh.run(
      gateway + text,
      [
        .client(), .gateway(), .server("web", web, on: "n2"), .server("near", web),
        .server("collector", collector.origin, on: "n2", .grpc),
      ], ask)
    #expect(statuses.allSatisfy { $0 == 200 }, "\(statuses)")
    return collector.spans
  }

  private static func get(_ host: String, _ path: String = "/", _ fields: String = "") -> String {
    "GET \(path) HTTP/1.1\r\nHost: \(host)\r\n\(fields)"
  }

  @Test func `a request through a gateway to another node is one trace`() async throws {
    let web = Origin.text("here")
    let spans = try await Self.spans(Self.configuration(Self.otlp), web: web) {
      [$0.ask(gateway: 8080, Self.get("a", "/page"))]
    }
    try #require(spans.count == 3, "\(spans)")
    let entrance = try #require(spans.first { $0.parent.isEmpty })
    let attempt = try #require(spans.first { $0.parent == entrance.id })
    let server = try #require(spans.first { $0.parent == attempt.id })
    #expect(Set(spans.map(\.trace)).count == 1)
    let operation = "web.default.svc.cluster.local:80/page"
    #expect(spans.map(\.service).sorted() == ["gateway.default", "gateway.default", "web.default"])
    #expect(entrance.name == operation && entrance.kind == "SERVER")
    #expect(attempt.name == "router outbound|80||web.default.svc.cluster.local egress" && attempt.kind == "CLIENT")
    #expect(attempt.tags["upstream_address"] != nil)
    #expect(server.name == operation && server.kind == "SERVER")
    #expect(server.tags["http.status_code"] == "200" && server.tags["istio.canonical_service"] == "web")
    #expect(server.tags["http.url"] == "http://a/page" && server.tags["component"] == "proxy")
    // The application goes on from the span of its own proxy.
    #expect(web.requests.first?.contains("traceparent: 00-\(server.trace)-\(server.id)-01\r\n") ?? false)
    #expect(web.requests.first?.contains("x-envoy-decorator-operation") == false)
    // The id says that the request is sampled.
    let id = try #require(server.tags["guid:x-request-id"])
    #expect(Array(id)[14] == "9")
  }

  @Test func `spans of different routes keep their own names`() async throws {
    let spans = try await Self.spans(Self.configuration(Self.otlp)) { mesh in
      ["web", "near", "web", "near"].map { mesh.ask("client", Self.get($0)) }
    }
    let clients = spans.filter { $0.kind == "CLIENT" }
    #expect(clients.count == 4)
    for span in clients {
      let host = (span.tags["http.url"] == "http://web/" ? "web" : "near") + ".default.svc.cluster.local"
      #expect(span.name == "\(host):80/*" && span.tags["upstream_cluster"] == "outbound|80||\(host)")
    }
  }

  @Test func `the calling node keeps a sampled request among many ordinary ones`() async throws {
    let id = "00000000-0000-9000-8000-000000000001"
    let applications: [ConfiguredMesh.Application] = [
      .client(), .server("web", .text("here"), on: "n2"), .server("collector", Collector().origin, on: "n2", .grpc),
    ]
    _ = try await ConfiguredMesh.run(Self.configuration(Self.otlp, percentage: 0), applications) { mesh in
      for _ in 0..<3 * PastRequestLimits.othersAtOnce { _ = mesh.ask("client", Self.get("web")) }
      return mesh.ask("client", Self.get("web", "/", "x-request-id: \(id)\r\n"))
    } afterwards: { runtimes in
      for runtime in runtimes.values {
        #expect(await runtime.pastRequests(PastRequestQuestion(id: id, limit: 10)).requests.count == 1)
      }
    }
  }

  @Test(arguments: ["web", "near"]) func `both sides of a call take part in the trace that the caller is in`(host: String)
    async throws
  {
    let spans = try await Self.spans(Self.configuration(Self.otlp, percentage: 0)) {
      [
        $0.ask("client", Self.get(host, "/", "traceparent: 00-\(Self.parent)-00f067aa0ba902b7-01\r\n")),
        $0.ask("client", Self.get(host, "/", "traceparent: 00-\(Self.parent)-00f067aa0ba902b7-00\r\n")),
        $0.ask("client", Self.get(host)),
      ]
    }
    try #require(spans.count == 2, "\(spans)")
    let client = try #require(spans.first { $0.kind == "CLIENT" })
    let server = try #require(spans.first { $0.kind == "SERVER" })
    #expect(spans.allSatisfy { $0.trace == Self.parent })
    #expect(client.parent == "00f067aa0ba902b7" && server.parent == client.id)
    #expect(client.service == "client.default" && server.service == "\(host).default")
    #expect(spans.allSatisfy { $0.name == "\(host).default.svc.cluster.local:80/*" })
  }

  @Test func `a call to an authorizer is a part of the trace`() async throws {
    let authorizer = Origin.authorizer { _ in .allow }
    let collector = Collector()
    let mesh =
      "extensionProviders: [{name: collector, \(Self.otlp)}, "
      + "{name: asked, envoyExtAuthzGrpc: {service: authorizer.default.svc.cluster.local, port: 80}}]"
    let text =
      Self.configuration(Self.otlp).replacing("extensionProviders: [{name: collector, \(Self.otlp)}]", with: mesh)
      + ConfiguredMesh.policy("asked", "action: CUSTOM, provider: {name: asked}, rules: [{}]", of: "web")
    let status = try await ConfiguredMesh.run(
      text,
      [
        .client(), .server("web", .text("here"), on: "n2"), .server("authorizer", authorizer, on: "n2", .grpc),
        .server("collector", collector.origin, on: "n2", .grpc),
      ]
    ) { $0.ask("client", "web/") }
    #expect(status == 200)
    let spans = collector.spans
    let asked = try #require(spans.first { $0.name == "async envoy.service.auth.v3.Authorization.Check egress" }, "\(spans)")
    #expect(spans.first { $0.id == asked.parent }?.service == "web.default")
    // The authorizer's own proxy has one, too.
    #expect(spans.contains { $0.parent == asked.id && $0.service == "authorizer.default" })
    #expect(Set(spans.map(\.trace)).count == 1)
  }

  @Test func `receivers may speak HTTP, or be Zipkin's`() async throws {
    for (provider, path) in [
      ("opentelemetry: {service: c.default.svc.cluster.local, port: 80, http: {path: /v1/traces, timeout: 5s}}", "/v1/traces"),
      ("zipkin: {service: c.default.svc.cluster.local, port: 80}", "/api/v2/spans"),
    ] {
      let collector = Collector(http: ())
      let status = try await ConfiguredMesh.run(
        Self.configuration(provider),
        [.client(), .server("web", .text("here"), on: "n2"), .server("c", collector.origin, on: "n2")]
      ) { $0.ask("client", "web/") }
      #expect(status == 200)
      #expect(collector.messages.map(\.path) == [path, path])
      guard path.hasPrefix("/api") else {
        #expect(collector.spans.count == 2)
        continue
      }
      let limits = JSONValue.Limits(bytes: 100_000, depth: 5, values: 1000)
      let spans = try collector.messages.flatMap { try JSONValue(parsing: $0.bytes, limits: limits).array ?? [] }
      #expect(spans.compactMap { $0["kind"]?.string }.sorted() == ["CLIENT", "SERVER"])
      #expect(Set(spans.map { $0["traceId"]?.string }).count == 1)
    }
  }

  // MARK: Receivers that fail

  /// A client whose calls are all traced, for a receiver at this port.
  private static func mesh(_ receiver: UInt16, _ origin: Origin) -> TestMesh {
    let service = CalledService(host: "collector.default.svc.cluster.local", port: 4317)
    var mesh = TestMesh(endpoints: [TestMesh.endpoint(origin.port)])
    mesh.clusters = [mesh.cluster(), mesh.cluster("collector", endpoints: [TestMesh.endpoint(receiver, key: 9)])]
    var client = TestMesh.local("client", workload: 0)
    client.calledServices = [service: 1]
    var telemetry = WorkloadTelemetry()
    telemetry.client.tracing = TracingPolicy(receiver: TelemetryReceiver(service, .otlpGRPC))
    telemetry.client.tracing?.samplingPercentage = 100
    client.telemetry = telemetry
    mesh.locals = [client]
    return mesh
  }

  @Test(arguments: [0, 3, 14]) func `what becomes of spans is counted, and a receiver that fails is told once`(status: Int)
    async throws
  {
    let collector = Collector(status: status)
    let told = Mutex<[Bool]>([])
    var options = ProxyOptions()
    options.receiverChanged = { _, isFailing in told.withLock { $0.append(isFailing) } }
    let origin = Origin.text("here")
    let state = Self.mesh(collector.origin.port, origin).state(options)
    let runtime = try ProxyRuntime(workers: 1, serving: state, seed: 7)
    let port = await runtime.publish(state).listeners.first?.address?.port ?? 0
    // Enough for a batch that does not wait.
    let agent = String(repeating: "x", count: 4_000)
    let statuses = await blocking {
      let client = TestClient(port: port)
      return (0..<40).map { _ in client.request("GET / HTTP/1.1\r\nHost: reviews\r\nUser-Agent: \(agent)\r\n\r\n")?.status }
    }
    #expect(statuses.allSatisfy { $0 == 200 })
    try await eventually("the receiver to have been asked") { !collector.messages.isEmpty }
    if status != 14 {
      try await eventually("its answer to be counted") {
        let counts = await runtime.statistics().exports.first?.counts
        return (status == 0 ? counts?.sent : counts?.refused) ?? 0 > 30
      }
    } else {
      try await eventually("it to be told") { told.withLock { !$0.isEmpty } }
    }
    #expect(told.withLock { $0 } == (status == 14 ? [true] : []))
    await runtime.stop()
    withExtendedLifetime(origin) {}
  }
}
