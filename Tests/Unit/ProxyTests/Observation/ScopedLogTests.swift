import HTTPCodec
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import Telemetry
import Testing

/// Logs that workloads have of their own, by the side that a call is seen from.
@Suite("Logs by scope", .serialized) struct ScopedLogTests {
  private static func log(_ path: String, _ format: String, _ filter: String? = nil) throws -> RequestLog {
    RequestLog(
      .file(path), format: try AccessLogFormat(text: format + "\n"),
      filter: try filter.map { try AttributeExpression(parsing: $0) })
  }

  /// A client and the workload that it calls, on one node.
  private static func mesh(_ port: UInt16, client: [RequestLog]?, server: [RequestLog]?) -> TestMesh {
    var mesh = TestMesh(endpoints: [TestMesh.endpoint(port, isLocal: true, workload: 1)])
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews"))
    mesh.routes = [
      TestMesh.route(.directResponse(status: 410, body: []), matches: [RouteMatch(path: .exact(Array("/gone".utf8)))]),
      TestMesh.route(),
    ]
    var reviews = TestMesh.local(
      "reviews", workload: 1, ports: [WorkloadRecord.Port(name: "http", servicePort: 80, port: port, protocol: .http)])
    reviews.services = [0]
    var caller = mesh.snapshot.localWorkloads[0]
    var telemetry = WorkloadTelemetry()
    telemetry.client.logs = client
    telemetry.server.logs = server
    (caller.telemetry, reviews.telemetry) = (telemetry, telemetry)
    mesh.locals = [caller, reviews]
    return mesh
  }

  /// What two requests, answered 200 and 410, leave in each file; the mesh's own log is `""`.
  private static func lines(client: [RequestLog]?, server: [RequestLog]?) async throws -> [String: String] {
    let origin = Origin.text("here")
    let files = Files()
    var options = ProxyOptions()
    options.accessLog = { files.add($0, to: "") }
    options.accessLogFormat = try AccessLogFormat(text: "mesh %RESPONSE_CODE%\n")
    options.openLog = { path -> (@Sendable ([UInt8]) -> Void)? in
      if path == "/unwritable" { return nil }
      return { files.add($0, to: path) }
    }
    let configured = Self.mesh(origin.port, client: client, server: server)
    let (statuses, _) = try await configured.run(options) { (port: UInt16) -> [Int?] in
      let caller = TestClient(port: port)
      return ["/", "/gone"].map { path in
        caller.request("GET \(path) HTTP/1.1\r\nHost: reviews\r\nX-User: jason\r\n\r\n")?.status
      }
    }
    #expect(statuses == [200, 410])
    return files.lines
  }

  private final class Files: Sendable {
    private let held = Mutex<[String: String]>([:])
    func add(_ bytes: [UInt8], to path: String) {
      held.withLock { $0[path, default: ""] += String(decoding: bytes, as: UTF8.self) }
    }
    var lines: [String: String] { held.withLock { $0 } }
  }

  @Test func `each side writes what its filter lets through, each file one line a call`() async throws {
    let errors = try Self.log("/errors", "%REQ(:PATH)% %RESPONSE_CODE%", "response.code >= 400 && 'x-user' in request.headers")
    let all = try Self.log("/all", "%RESPONSE_CODE% %UPSTREAM_CLUSTER_RAW%")
    let named = try Self.log("/named", "%RESPONSE_CODE%", "source.workload == 'client' && destination.app == 'reviews-v1'")
    let lost = try Self.log("/unwritable", "%RESPONSE_CODE%")
    let cluster = "outbound|80||reviews.default.svc.cluster.local"
    let written = try await Self.lines(client: [errors, all, lost], server: [all, named])
    #expect(written["/errors"] == "/gone 410\n" && written["/named"] == "200\n" && written[""] == nil)
    #expect(written["/all"]?.split(separator: "\n").map { $0.prefix(3) } == ["200", "410"])
    #expect(written["/all"]?.contains(cluster) == true)
  }

  @Test func `a side without logs of its own writes into the mesh's, and one that has none nothing`() async throws {
    #expect(try await Self.lines(client: nil, server: nil) == ["": "mesh 200\nmesh 410\n"])
    #expect(try await Self.lines(client: [], server: nil) == ["": "mesh 200\n"])
    #expect(try await Self.lines(client: [], server: []).isEmpty)
  }
}
