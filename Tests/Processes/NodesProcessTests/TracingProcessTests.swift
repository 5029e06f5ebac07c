import FoundationEssentials
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  /// Traces that a real collector gets: grpcio's server with protobuf's own library.
  @Suite(.enabled(if: PythonPeer.withGRPC != nil, "scripts/install/find-python grpc finds no Python with grpcio"))
  struct Tracing {
    private static let objects = """
      apiVersion: v1
      kind: ConfigMap
      metadata: { name: istio, namespace: istio-system }
      data:
        mesh: |
          extensionProviders:
          - name: collector
            opentelemetry: { service: collector.default.svc.cluster.local, port: 4317 }
      ---
      apiVersion: telemetry.istio.io/v1
      kind: Telemetry
      metadata: { name: default, namespace: istio-system }
      spec:
        tracing: [{ providers: [{ name: collector }], randomSamplingPercentage: 100 }]
      ---
      apiVersion: v1
      kind: Service
      metadata: { name: collector }
      spec: { selector: { app: collector }, ports: [{ name: grpc, port: 4317 }] }
      ---
      apiVersion: v1
      kind: ServiceAccount
      metadata: { name: bookinfo-productpage }
      ---
      apiVersion: v1
      kind: Service
      metadata: { name: productpage }
      spec: { selector: { app: productpage }, ports: [{ name: http, port: 9080 }] }
      ---
      apiVersion: networking.istio.io/v1
      kind: VirtualService
      metadata: { name: front }
      spec:
        hosts: [page.example]
        gateways: [entrance]
        http: [{ route: [{ destination: { host: productpage, port: { number: 9080 } } }] }]
      """

    private struct Span: Decodable {
      var service: String
      var trace: String
      var id: String
      var parent: String
      var kind: Int
      var start: UInt64
      var end: UInt64
    }

    @Test func `one page is one trace over all services`() throws {
      let python = try #require(PythonPeer.withGRPC)
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      let spans = "\(cluster.directory)/spans.jsonl"
      try cluster.run(
        as: "collector", on: "n2",
        ["--service", "collector", "--port", "9302", "--service-port", "4317", "--protocol", "grpc", "--stop-timeout", "3s"],
        command: [python, PythonPeer.script("collector"), cluster.address("n2"), "9302", spans])
      try cluster.run("details", on: "n1", port: 9303)
      try cluster.run("reviews", version: "v2", on: "n2", port: 9304)
      try cluster.run("ratings", on: "n1", port: 9305)
      try cluster.run("productpage", on: "n2", port: 9306)
      let file = "\(cluster.directory)/tracing.yaml"
      try write(Self.objects, to: file)
      let applied = try cluster.command(["apply", "-f", file, "--wait"], node: "n1")
      #expect(applied.status == 0, "\(applied.errors)")
      func page(_ trace: String) throws -> Int {
        let headers = ["connection: close", "traceparent: 00-\(trace)-00f067aa0ba902b7-01"]
        return try RawClient(cluster.address("n1"), TestCluster.gatewayPort)
          .request("GET", "/productpage", host: "page.example", headers: headers).status
      }
      try eventually("the page to be served") { try page("0000000000000000a3ce929d0e0e4736") == 200 }

      let trace = "4bf92f3577b34da6a3ce929d0e0e4736"
      #expect(try page(trace) == 200)
      var found: [Span] = []
      let services = ["details.default", "productpage.default", "ratings.default", "reviews.default"]
      try eventually("all spans of the page") {
        let lines = ((try? String(contentsOfFile: spans, encoding: .utf8)) ?? "").split(separator: "\n")
        found = lines.compactMap { try? JSONDecoder().decode(Span.self, from: Data($0.utf8)) }.filter { $0.trace == trace }
        return found.count == 9
      }
      #expect(Set(found.map(\.service)).isSuperset(of: services))
      let ids = Set(found.map(\.id))
      #expect(found.filter { !ids.contains($0.parent) }.map(\.parent) == ["00f067aa0ba902b7"])
      #expect(found.allSatisfy { $0.start <= $0.end })
      try eventually("the node to count what it has sent") {
        try cluster.metrics("n1").contains("mesh_telemetry_sent_total{receiver=\"collector.default.svc.cluster.local:4317\"")
      }
    }
  }
}
