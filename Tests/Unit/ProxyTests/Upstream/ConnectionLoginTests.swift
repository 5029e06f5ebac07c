import HTTPCodec
import Networking
import Proxy
import TestSupport
import Testing

/// An application that logs in the connection, as with NTLM.
@Suite struct ConnectionLoginTests {
  /// Answers with all the credentials that the connection has carried.
  private static func intranet(_ origin: Origin, _ wire: Wire) {
    var words: [Substring] = []
    while case let head = wire.receive(until: "\r\n\r\n"), !head.isEmpty {
      let line = head.split(separator: "\r\n").first { $0.lowercased().hasPrefix("authorization:") }
      words += line?.split(separator: " ").suffix(1) ?? []
      let body = words.joined(separator: " ")
      wire.send("HTTP/1.1 200 OK\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)")
    }
    if !words.isEmpty { origin.record(Array(words.joined(separator: " ").utf8)) }
  }

  private static func ask(_ client: TestClient, _ credentials: String? = nil) -> String? {
    let field = credentials.map { "Authorization: \($0)\r\n" } ?? ""
    return client.request("GET / HTTP/1.1\r\nHost: reviews\r\n\(field)\r\n").map { String(decoding: $0.body, as: UTF8.self) }
  }

  private static let expected: [String?] = ["", "hello", "", "hello kim", "", "hello kim", "hello kim", ""]

  /// The last but one answer is what the application has noted when the user's connection ended.
  private static func play(_ scheme: String, at port: UInt16, _ origin: Origin) -> [String?] {
    let (user, other) = (TestClient(port: port), TestClient(port: port))
    let answers = [ask(other), ask(user, "\(scheme) hello"), ask(other), ask(user, "\(scheme) kim"), ask(other), ask(user)]
    user.wire.closeNow()
    try? eventually("the end of the user's connection to the application") { !origin.requests.isEmpty }
    return answers + [origin.requests.first, ask(TestClient(port: port))]
  }

  @Test(arguments: ["NTLM", "negotiate"], [Doors.Way.gateway, .outbound])
  func `a login works, and serves no other client`(scheme: String, way: Doors.Way) async throws {
    let (answers, _, _) = try await Doors.open(Doors.Plan(script: Self.intranet)) { doors in
      Self.play(scheme, at: way == .gateway ? doors.gateway : doors.outbound, doors.plain)
    }
    #expect(answers == Self.expected)
  }

  @Test func `a login works between nodes, and serves no other client`() async throws {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let origin = Origin(Self.intranet)
    let server = MeshHopTests.server(origin.port, try authority.identity("reviews", bundle: bundle))
    let far = try ProxyRuntime(workers: 1, serving: server)
    let meshPort = await far.publish(server).address(of: .meshInbound)?.port ?? 0
    let client = MeshHopTests.client(meshPort, origin.port, try authority.identity("client", bundle: bundle))
    let near = try ProxyRuntime(workers: 1, serving: client)
    let port = await near.publish(client).address(of: TestMesh.client)?.port ?? 0
    let answers = await blocking { Self.play("NTLM", at: port, origin) }
    await near.stop()
    await far.stop()
    #expect(answers == Self.expected)
  }

  @Test func `a login on a connection of many clients ends with its request`() async throws {
    let (ended, _, _) = try await Doors.open(Doors.Plan(script: Self.intranet)) { doors -> [String] in
      let wire = doors.connectMesh()
      wire.send(RawHTTP2.request(RawHTTP2.get("/") + [("authorization", "Negotiate kim")]))
      _ = RawHTTP2.outcome(wire)
      try? eventually("the end of the connection to the application") { !doors.plain.requests.isEmpty }
      return withExtendedLifetime(wire) { doors.plain.requests }
    }
    #expect(ended == ["kim"])
  }
}
