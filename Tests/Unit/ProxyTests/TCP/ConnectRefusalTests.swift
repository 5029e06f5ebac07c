import Glibc
import HTTPCodec
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import TestSupport
import Testing

/// A CONNECT that comes to nothing: its client reads why, and the log says what was asked for.
@Suite("Refused CONNECTs", .serialized) struct ConnectRefusalTests {
  private func ask(
    _ target: String, _ mesh: TestMesh, format: AccessLogFormat = .text
  ) async throws -> (answer: HTTPResponse?, log: [String]) {
    let lines = LogLines()
    var options = ProxyOptions()
    options.accessLog = { lines.add($0) }
    options.accessLogFormat = format
    let (answer, _) = try await mesh.serve(TestMesh.client, options: options) { port in
      TestClient(port: port).request("CONNECT \(target) HTTP/1.1\r\nHost: \(target)\r\n\r\n")
    }
    return (answer, lines.text.split(separator: "\n").map(String.init))
  }

  @Test func `the answer names the target and the reason, and so does the log`() async throws {
    let away = TestMesh.database([TestMesh.endpoint(closedPort())])
    var closed = away
    closed.fallback = .blackHole
    for (mesh, target, status, flags, reason) in [
      (away, "mysqldb:3306", 503, "UF", "Connection refused"), (away, "elsewhere:1", 404, "NR", "no service of this name"),
      (TestMesh.database([]), "mysqldb:3306", 503, "UH", "no healthy upstream"),
      (closed, "elsewhere:1", 502, "-", "outboundTrafficPolicy"),
    ] {
      let (answer, log) = try await ask(target, mesh)
      let text = String(decoding: answer?.body ?? [], as: UTF8.self)
      #expect(answer?.status == status)
      #expect(text.hasPrefix("\(target): ") && text.contains(reason))
      #expect(log.count == 1)
      #expect(log.first?.contains("\"CONNECT - HTTP/1.1\" \(status) \(flags) ") == true)
      #expect(log.first?.contains("\"\(target)\"") == true)
    }
  }

  @Test func `a stream of HTTP 2 is told as well, and counts once`() async throws {
    let lines = LogLines()
    var options = ProxyOptions()
    options.accessLog = { lines.add($0) }
    let mesh = TestMesh.database([TestMesh.endpoint(closedPort())])
    let (answer, statistics) = try await mesh.serve(TestMesh.client, options: options) { port -> [String] in
      let client = HTTP2Peer.client(port: port)
      let id = client.open("CONNECT mysqldb:3306 HTTP/1.1\r\nHost: mysqldb:3306\r\n\r\n", ends: false)
      let message = client.message(id)
      return ["\(message.status ?? 0)", message.text]
    }
    #expect(answer.first == "503")
    #expect(answer.last?.hasPrefix("mysqldb:3306: ") == true)
    #expect(lines.text.split(separator: "\n").count == 1)
    #expect(lines.text.contains("\"CONNECT - HTTP/2\" 503 UF "))
    #expect(MeshTestStatistics.total(statistics, "istio_requests_total") == 0)
  }

  @Test func `a connection that is made says in the log what was asked for`() async throws {
    let lines = LogLines()
    var options = ProxyOptions()
    options.accessLog = { lines.add($0) }
    let origin = Origin.echo()
    let (_, _) = try await TestMesh.database([TestMesh.endpoint(origin.port)]).serve(TestMesh.client, options: options) {
      port in
      let wire = Wire.connect(port: port)
      wire.send("CONNECT mysqldb:3306 HTTP/1.1\r\nhost: mysqldb:3306\r\n\r\nhello")
      _ = wire.receive(until: "hello")
    }
    #expect(lines.text.contains("\"- - -\" 0 "))
    #expect(lines.text.contains("\"mysqldb:3306\""))
  }
}
