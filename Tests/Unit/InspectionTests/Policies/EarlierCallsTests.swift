import Inspection
import Primitives
import Testing

@testable import Telemetry

/// Calls from before their callers were attached. Times are seconds.
@Suite struct EarlierCallsTests {
  private static let web = "spiffe://cluster.local/ns/default/sa/web"

  private struct Server {
    var workers = [CallRecord(seed: 1), CallRecord(seed: 2)]

    /// - Parameter host: 0 for web with its identity.
    mutating func call(_ path: String, from host: UInt64, at time: UInt64, worker: Int = 0, isRefused: Bool = false) {
      workers[worker].note(
        CallRecord.Entrance(FlowID(index: host == 0 ? 1 : 0), port: 8080, .http), from: [0, host], isRefused: isRefused,
        at: Instant(nanoseconds: time * 1_000_000_000), method: Array("GET".utf8).span, path: Array(path.utf8).span,
        host: Array("app".utf8).span)
    }

    /// By path, where a workload was attached on the host h1.
    func earlier(attachedAt time: UInt64, _ workload: String = "default/web") -> [String: String] {
      let flows = ["", web].map {
        FlowLabels(
          reporter: .destination, source: WorkloadLabels(workload: "", namespace: "", principal: $0),
          destination: WorkloadLabels(workload: "app", namespace: "default"), service: .unknown)
      }
      let reports = workers.map {
        $0.report(flows, now: Instant(nanoseconds: 100_000_000_000), milliseconds: 100_000) { "h\($0.y)" }
      }
      let calls = RecordedCall.merged(reports.flatMap(\.calls))
      let earlier = EarlierCalls(
        among: calls, [.init(workload: workload, principal: web, addresses: ["h1"], time: time * 1000)])
      return Dictionary(uniqueKeysWithValues: calls.compactMap { call in earlier.reason(for: call).map { (call.path, $0) } })
    }
  }

  @Test func `an attachment ends the plain calls of its own host only`() {
    var server = Server()
    for path in ["/order", "/health"] { server.call(path, from: 1, at: 10) }
    server.call("/health", from: 2, at: 5, worker: 1)
    #expect(server.earlier(attachedAt: 20) == ["/order": "none came from h1 since default/web joined the mesh there"])
    #expect(server.earlier(attachedAt: 20, "default/app").isEmpty)
  }

  @Test func `the first call with an identity ends those between registration and restart`() {
    var server = Server()
    server.call("/order", from: 1, at: 21)
    #expect(server.earlier(attachedAt: 20).isEmpty)
    server.call("/cart", from: 0, at: 22)
    #expect(Array(server.earlier(attachedAt: 20).keys) == ["/order"])
  }

  @Test func `plain calls that still come stay, unless they are refused`() {
    var server = Server()
    server.call("/order", from: 1, at: 10)
    server.call("/order", from: 0, at: 22)
    for host: UInt64 in [1, 2] { server.call("/order", from: host, at: 30, worker: 1, isRefused: true) }
    #expect(server.earlier(attachedAt: 20).count == 1)
    server.call("/order", from: 1, at: 40, worker: 1)
    server.call("/order", from: 0, at: 50)
    #expect(server.earlier(attachedAt: 20).isEmpty)
  }

  @Test func `calls from addresses beyond the limit stay`() {
    var server = Server()
    server.call("/order", from: 1, at: 10)
    for host in 2...UInt64(TelemetryLimits.plainSourcesOfEntranceMax) { server.call("/", from: host, at: 10) }
    #expect(server.earlier(attachedAt: 20).count == 1)
    server.call("/order", from: 99, at: 10)
    #expect(server.earlier(attachedAt: 20).isEmpty)
  }
}
