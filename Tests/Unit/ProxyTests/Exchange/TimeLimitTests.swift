import Glibc
import HTTPCodec
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// Envoy, "Router": how long an answer is waited for, and from when on.
@Suite("Time limits", .serialized) struct TimeLimitTests {
  private static let limit: Duration = .milliseconds(40)
  /// Several times the limit goes by.
  private static func outlastLimit() { poll(nil, 0, 200) }
  private static let get = "GET / HTTP/1.1\r\nHost: reviews\r\n\r\n"
  private static let upload = "POST / HTTP/1.1\r\nHost: reviews\r\nContent-Length: 8\r\n\r\n"

  enum Limit: CaseIterable { case total, perTry }

  private static func mesh(_ origin: UInt16, _ limit: Limit = .total, _ change: (inout Route) -> Void = { _ in }) -> TestMesh {
    var route = TestMesh.route(retry: nil)
    switch limit {
    case .total: route.timeout = Self.limit
    case .perTry: route.retry = RetryPolicy(attempts: 1, perTryTimeout: Self.limit, conditions: .connectFailure)
    }
    change(&route)
    return TestMesh(endpoints: [TestMesh.endpoint(origin)], routes: [route])
  }

  /// An application that answers when the test permits it, whatever it has got by then.
  private static func permitted() -> Origin {
    Origin { origin, wire in
      _ = wire.receive(until: "part")
      origin.awaitPermission()
      wire.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
      _ = wire.receiveAll()
    }
  }

  private static let silent: @Sendable (Origin, Wire) -> Void = { _, wire in _ = wire.receiveAll() }

  @Test(arguments: Limit.allCases) func `an upload may take longer than the answer to it`(limit: Limit) async throws {
    let origin = Self.permitted()
    let (status, _) = try await Self.mesh(origin.port, limit).run { port in
      let client = TestClient(port: port)
      client.wire.send(Self.upload + "part")
      Self.outlastLimit()
      origin.permit()
      return client.response()?.status
    }
    #expect(status == 200)
  }

  @Test(arguments: Limit.allCases) func `a stream lives on for as long as its client sends`(limit: Limit) async throws {
    let origin = Self.permitted()
    let (status, _) = try await Self.mesh(origin.port, limit).run { port in
      let peer = HTTP2Peer.client(port: port)
      let id = peer.open("POST / HTTP/1.1\r\nHost: reviews\r\nTransfer-Encoding: chunked\r\n\r\n", ends: false)
      peer.write(id, Array("part".utf8))
      peer.flush()
      Self.outlastLimit()
      origin.permit()
      return peer.message(id).status
    }
    #expect(status == 200)
  }

  @Test(arguments: Limit.allCases) func `once the request has ended its answer is waited for no longer than the limit`(
    limit: Limit
  ) async throws {
    let origin = Origin(Self.silent)
    let (statuses, _) = try await Self.mesh(origin.port, limit).run { port -> [Int?] in
      let client = TestClient(port: port)
      client.wire.send(Self.upload + "part")
      Self.outlastLimit()
      client.wire.send("more")
      let peer = HTTP2Peer.client(port: port)
      return [client.response()?.status, peer.request(Self.get).status, TestClient(port: port).request(Self.get)?.status]
    }
    #expect(statuses == [504, 504, 504])
  }

  @Test func `a server that does not answer a wish for another protocol is waited for no longer`() async throws {
    let origin = Origin(Self.silent)
    let (status, _) = try await Self.mesh(origin.port).run { port in
      TestClient(port: port).request("GET / HTTP/1.1\r\nHost: reviews\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")?
        .status
    }
    #expect(status == 504)
  }

  @Test func `an injected delay does not count`() async throws {
    let origin = Origin(Self.silent)
    let mesh = Self.mesh(origin.port) {
      $0.fault = FaultPolicy(
        delayDuration: .milliseconds(200), delayPartsPerMillion: 1_000_000, abort: nil, abortPartsPerMillion: 0)
    }
    let (status, _) = try await mesh.run { TestClient(port: $0).request(Self.get)?.status }
    #expect(status == 504)
    try await eventually("the application to take a connection") { origin.connections > 0 }
    #expect(origin.connections == 1, "the application was asked after the delay")
  }

  @Test(arguments: [true, false]) func `a back-off that passes the limit ends with it`(isRefused: Bool) async throws {
    let origin = Origin.serving { _ in HTTPResponse(status: 500) }
    let mesh = Self.mesh(isRefused ? closedPort() : origin.port) {
      $0.origin = RouteOrigin(kind: "HTTPRoute", namespace: "default", name: "slow", rule: 0)
      $0.retry = RetryPolicy(attempts: 5, conditions: [.serverError], backoff: .seconds(60))
    }
    let (response, _) = try await mesh.run { TestClient(port: $0).request(Self.get) }
    #expect(response?.status == 504)
    #expect(response?.body == Array("upstream request timeout".utf8))
  }
}
