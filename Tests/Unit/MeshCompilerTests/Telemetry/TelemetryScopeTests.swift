import Primitives
import Telemetry
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// What Telemetry objects of several scopes say together of one workload.
@Suite struct TelemetryScopeTests {
  private static let mesh = """
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: istio, namespace: istio-system}
    data:
      mesh: |
        extensionProviders:
        - {name: otel, opentelemetry: {service: collector.default.svc.cluster.local, port: 4317}}
        - {name: zipkin, zipkin: {service: collector.default.svc.cluster.local, port: 9411}}
        - {name: errors, envoyFileAccessLog: {path: /var/log/errors.log}}
        - {name: records, envoyOtelAls: {service: collector.default.svc.cluster.local, port: 4317}}
    ---

    """
  private static let collector = Fixture.object(
    "Service", "collector", spec: "selector: {app: collector}\nports: [{name: grpc, port: 4317}, {name: http, port: 9411}]")

  private static func telemetry(_ name: String, _ spec: String, namespace: String = "default") -> String {
    "{apiVersion: telemetry.istio.io/v1, kind: Telemetry, metadata: {name: \(name), namespace: \(namespace)}, spec: {\(spec)}}\n---\n"
  }

  /// Of reviews, with the mesh-wide objects, those of its namespace and its own.
  private static func compile(
    root: String = "", namespace: String = "", own: String = "", mesh: String = mesh, isGateway: Bool = false
  ) throws -> LocalWorkload {
    var text = mesh + collector
    if !root.isEmpty { text += telemetry("mesh", root, namespace: "istio-system") }
    if !namespace.isEmpty { text += telemetry("all", namespace) }
    if !own.isEmpty { text += telemetry("own", "selector: {matchLabels: {app: reviews}}, " + own) }
    text += telemetry("others", "selector: {matchLabels: {app: ratings}}, accessLogging: [{disabled: true}]")
    text += telemetry("far", "accessLogging: [{disabled: true}]", namespace: "far")
    #expect(!Fixture.changeSet(text).hasErrors, "\(Fixture.changeSet(text).findings)")
    let workload = try Fixture.workload("reviews", isGateway: isGateway)
    return try Fixture.compile(text, [workload]).snapshot.localWorkloads[0]
  }

  // MARK: Logs

  struct Logs: CustomTestStringConvertible {
    let testDescription: String
    var root = ""
    var namespace = ""
    var own = ""
    /// Provider and filter of each log; nil: as the mesh logs.
    let client: [String]?
    let server: [String]?
  }

  private static let envoy = "accessLogging: [{providers: [{name: envoy}]}]"

  @Test(arguments: [("", 15), ("metrics: [{reportingInterval: 30s}]", 30), ("metrics: [{reportingInterval: 1ms}]", 1)])
  func `the narrowest scope sets the reporting interval`(own: String, seconds: Int) throws {
    let telemetry = try Self.compile(root: "metrics: [{reportingInterval: 15s}]", own: own).telemetry
    #expect(
      telemetry?.client.reportingInterval == .seconds(seconds) && telemetry?.server.reportingInterval == .seconds(seconds))
  }

  @Test(arguments: [
    Logs(testDescription: "nothing", client: nil, server: nil),
    Logs(testDescription: "of other things", root: "tracing: [{providers: [{name: otel}]}]", client: nil, server: nil),
    Logs(testDescription: "a provider", root: envoy, client: ["/dev/stdout"], server: ["/dev/stdout"]),
    Logs(
      testDescription: "a filter that inherits its provider", root: envoy,
      own: "accessLogging: [{filter: {expression: response.code >= 400}}]", client: ["/dev/stdout response.code >= 400"],
      server: ["/dev/stdout response.code >= 400"]),
    Logs(
      testDescription: "off for a workload", root: envoy, own: "accessLogging: [{disabled: true}]", client: [], server: []),
    Logs(
      testDescription: "all of several off for a workload",
      root: "accessLogging: [{providers: [{name: envoy}]}, {providers: [{name: errors}]}]",
      own: "accessLogging: [{disabled: true}]", client: [], server: []),
    Logs(
      testDescription: "off on one side", root: envoy, own: "accessLogging: [{match: {mode: CLIENT}, disabled: true}]",
      client: [], server: ["/dev/stdout"]),
    Logs(
      testDescription: "off in the mesh, on for a workload",
      root: "accessLogging: [{providers: [{name: envoy}], disabled: true}]",
      own: "accessLogging: [{disabled: false}]", client: ["/dev/stdout"], server: ["/dev/stdout"]),
    Logs(
      testDescription: "another provider takes the place", root: envoy,
      namespace: "accessLogging: [{providers: [{name: errors}, {name: Records}]}]",
      client: ["/var/log/errors.log", "collector.default.svc.cluster.local:4317"],
      server: ["/var/log/errors.log", "collector.default.svc.cluster.local:4317"]),
    Logs(
      testDescription: "a log of its own for each side",
      root: """
        accessLogging: [{match: {mode: CLIENT}, providers: [{name: envoy}]}, \
        {match: {mode: SERVER}, providers: [{name: errors}], filter: {expression: response.code == 500}}]
        """, client: ["/dev/stdout"], server: ["/var/log/errors.log response.code == 500"]),
    Logs(
      testDescription: "nobody to write to", root: "accessLogging: [{filter: {expression: response.code >= 400}}]", client: [],
      server: []),
  ])
  func `logs by scope`(_ step: Logs) throws {
    func told(_ logs: [RequestLog]?) -> [String]? {
      logs?.map { log in
        let output =
          switch log.output {
          case .file(let path): path
          case .service(let receiver): receiver.service.description
          }
        return output + (log.filter.map { " \($0)" } ?? "")
      }
    }
    let workload = try Self.compile(root: step.root, namespace: step.namespace, own: step.own)
    #expect(told(workload.telemetry?.client.logs) == step.client)
    #expect(told(workload.telemetry?.server.logs) == step.server)
  }

  @Test func `what is logged to a service by default is told apart from the mesh's own log`() throws {
    let byDefault = Self.mesh.replacing("  mesh: |\n", with: "  mesh: |\n    defaultProviders: {accessLogging: [records]}\n")
    let workload = try Self.compile(mesh: byDefault)
    #expect(workload.telemetry?.server.logs?.count == 1)
    #expect(workload.calledServices.keys.map(\.description) == ["collector.default.svc.cluster.local:4317"])
    let own = byDefault.replacing("  mesh: |\n", with: "  mesh: |\n    accessLogFile: /dev/stdout\n")
    #expect(try Self.compile(mesh: own).telemetry?.server.logs?.map { $0.service != nil } == [false, true])
    #expect(try Self.compile(mesh: own.replacing("[records]", with: "[envoy]")).telemetry == nil)
  }

  // MARK: Traces

  @Test func `each field of tracing is the one of the nearest scope`() throws {
    #expect(try Self.compile(root: "tracing: [{randomSamplingPercentage: 50}]").telemetry == nil, "nobody gets spans")
    let workload = try Self.compile(
      root: "tracing: [{providers: [{name: otel}], randomSamplingPercentage: 50, customTags: {a: {literal: {value: x}}}}]",
      namespace: "tracing: [{match: {mode: SERVER}, disableSpanReporting: true, enableIstioTags: false}]",
      own: "tracing: [{randomSamplingPercentage: 0, customTags: {b: {header: {name: x-b, defaultValue: none}}}}]")
    let (client, server) = (workload.telemetry?.client.tracing, workload.telemetry?.server.tracing)
    #expect(client?.receiver?.form == .otlpGRPC && client?.propagation == .w3c && client?.hasIstioTags == true)
    #expect(client?.samplingPercentage == 0 && server?.samplingPercentage == 0)
    #expect(client?.tags == [TracingPolicy.Tag("b", .header("x-b", ifMissing: "none"))])
    #expect(server?.receiver == nil && server?.propagation == .w3c && server?.hasIstioTags == false)
    #expect(workload.calledServices.count == 1)
  }

  @Test func `where a Telemetry leaves something out the mesh's settings say it`() throws {
    let settings = Self.mesh.replacing(
      "  mesh: |\n",
      with:
        "  mesh: |\n    defaultProviders: {tracing: [zipkin]}\n    defaultConfig: {tracing: {sampling: 7, maxPathTagLength: 99}}\n"
    )
    let tracing = try Self.compile(mesh: settings).telemetry?.server.tracing
    #expect(tracing?.receiver?.form == .zipkin(path: "/api/v2/spans") && tracing?.propagation == .b3)
    #expect(tracing?.samplingPercentage == 7 && tracing?.urlBytesMax == 99)
    let older = Self.mesh.replacing(
      "  mesh: |\n", with: "  mesh: |\n    defaultConfig: {tracing: {zipkin: {address: collector.default:9411}}}\n")
    #expect(try Self.compile(mesh: older).calledServices.count == 1)
    let off = older.replacing("  mesh: |\n", with: "  mesh: |\n    enableTracing: false\n")
    #expect(try Self.compile(mesh: off).telemetry == nil)
  }

  // MARK: Metrics

  @Test func `overrides count in order, metric by metric`() throws {
    let workload = try Self.compile(
      root:
        "metrics: [{overrides: [{match: {metric: ALL_METRICS}, disabled: true, tagOverrides: {a: {value: request.host}}}]}]",
      own: """
        metrics: [{overrides: [{match: {metric: REQUEST_COUNT}, disabled: false, tagOverrides: {a: {operation: REMOVE}}}, \
        {match: {customMetric: istio_request_bytes, mode: CLIENT}, disabled: false}]}]
        """)
    let client = try #require(workload.telemetry?.client.metrics)
    let server = try #require(workload.telemetry?.server.metrics)
    #expect(Set(StandardMetric.allCases).subtracting(client.disabled) == [.requestCount, .requestSize])
    #expect(Set(StandardMetric.allCases).subtracting(server.disabled) == [.requestCount])
    #expect(client.labels[.requestCount] == ["a": .removed])
    #expect(client.labels[.responseSize] == ["a": .value(try AttributeExpression(parsing: "request.host"))])
  }

  @Test func `metrics are for Prometheus, and for collectors that take them`() throws {
    #expect(try Self.compile(root: "metrics: [{providers: [{name: prometheus}]}]").telemetry == nil)
    let elsewhere = try Self.compile(root: "metrics: [{providers: [{name: stackdriver}]}]")
    #expect(elsewhere.telemetry?.client.metrics?.disabled.count == StandardMetric.allCases.count)
    let text =
      Self.mesh + Self.collector + Self.telemetry("m", "metrics: [{providers: [{name: otel}]}]", namespace: "istio-system")
    let snapshot = try Fixture.compile(text, [Fixture.workload("reviews")]).snapshot
    #expect(snapshot.settings.metricReceivers.map(\.service.port) == [4317])
    #expect(snapshot.localWorkloads[0].telemetry == nil && snapshot.localWorkloads[0].calledServices.count == 1)
  }

  // MARK: Places

  @Test func `gateways are clients, and the oldest of several objects counts`() throws {
    let gateway = try Self.compile(root: Self.envoy, isGateway: true).telemetry
    #expect(gateway?.client.logs?.count == 1 && gateway?.server.logs == nil)
    let text =
      Self.telemetry("a", "accessLogging: [{disabled: true}]") + Self.telemetry("b", Self.envoy)
    #expect(try Fixture.compile(text, [Fixture.workload("reviews")]).snapshot.localWorkloads[0].telemetry?.client.logs == [])
  }

  @Test func `a collector is not told of what it is told`() throws {
    let text =
      Self.mesh + Self.collector
      + Self.telemetry("m", "tracing: [{providers: [{name: otel}]}], accessLogging: [{providers: [{name: records}]}]")
    let collector = try Fixture.workload("collector", port: 4317)
    let telemetry = try Fixture.compile(text, [collector]).snapshot.localWorkloads[0].telemetry
    #expect(telemetry?.server.logs == [] && telemetry?.server.tracing != nil && telemetry?.server.tracing?.receiver == nil)
    #expect(telemetry?.client.logs?.count == 1)
  }

  @Test func `a changed object is compiled for whom it concerns`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings(), id: 1)
    for object in Fixture.stored(Self.mesh + Self.telemetry("m", Self.envoy)) { compiler.put(object) }
    compiler.put(try Fixture.workload("reviews"))
    #expect(compiler.compile(revision: 1, registryVersion: 1).snapshot.localWorkloads[0].telemetry?.client.logs?.count == 1)
    let key = ObjectKey(kind: .telemetry, namespace: "default", name: "m")
    compiler.remove(key)
    #expect(compiler.compile(revision: 2, registryVersion: 1).snapshot.localWorkloads[0].telemetry == nil)
    #expect(compiler.work == .of(clusters: 0))
  }
}
