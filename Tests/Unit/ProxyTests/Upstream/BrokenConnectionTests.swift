import HTTP2
import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Testing

/// The connection that carries a POST breaks before, within and after each piece of the exchange, under the default policy.
@Suite("Connections that break at every step", .serialized) struct BrokenConnectionTests {
  enum Line: CaseIterable { case plain, tls, mesh }
  enum Outcome { case whole, refused, cut, wrong }

  private static let body = [UInt8](repeating: UInt8(ascii: "r"), count: 40_000)
  private static func post(_ path: String) -> String { "POST \(path) HTTP/1.1\r\nHost: reviews\r\nContent-Length: 7\r\n\r\n" }

  /// Records a request at its head already, since a server may act on that.
  private static func serve(_ wire: Wire, isHTTP2: Bool, for origin: Origin) {
    guard isHTTP2 else {
      while case let head = wire.receive(until: "\r\n\r\n"), head.contains("\r\n\r\n") {
        origin.record(Array(head.utf8))
        guard head.contains("payment") || wire.receive(until: "payment").contains("payment") else { return }
        wire.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\(String(body.count, radix: 16))\r\n")
        wire.send(body)
        wire.send("\r\n0\r\n\r\n")
      }
      return
    }
    let peer = HTTP2Peer(.server, over: wire)
    var seen: Set<Int32> = []
    var answered: Set<Int32> = []
    peer.pump { peer in
      for id in peer.arrived {
        if seen.insert(id).inserted { origin.record(Array(HTTP2Peer.line(peer.messages[id]).utf8)) }
        if peer.messages[id]?.isComplete == true, answered.insert(id).inserted { peer.respond(id, body: body) }
      }
      return false
    }
  }

  private static func call(_ path: String, at port: UInt16, isHTTP2: Bool) -> Outcome {
    guard isHTTP2 else {
      let client = TestClient(port: port)
      guard let response = client.request(post(path) + "payment") else {
        return client.wire.hasBytes(within: 0) ? .cut : .wrong
      }
      return response.status == 503 ? .refused : response.status == 200 && response.body == body ? .whole : .wrong
    }
    let message = HTTP2Peer.client(port: port).request(post(path), body: Array("payment".utf8))
    guard message.isComplete else { return message.end?.cause == .resetByPeer(.internalError) ? .cut : .wrong }
    return message.status == 503 ? .refused : message.status == 200 && message.body == body ? .whole : .wrong
  }

  private struct Scene {
    let line: Line
    let clientIsHTTP2: Bool
    let serverIsHTTP2: Bool
    let context: TLSContext
    let identities: (server: ProxyIdentities.Workload, client: ProxyIdentities.Workload)

    /// - Parameter isReused: an earlier request has opened the connection.
    func run(_ planned: BreakingLine.Break?, isReused: Bool) async throws -> (outcome: Outcome, runs: Int, line: BreakingLine) {
      let origin = Origin { [line, context, serverIsHTTP2] origin, wire in
        serve(line == .tls ? .plainSide { TLSWire(accepting: wire, context) } : wire, isHTTP2: serverIsHTTP2, for: origin)
      }
      let farState = MeshHopTests.server(origin.port, identities.server, speaking: serverIsHTTP2 ? .http2 : .http)
      let far = line == .mesh ? try ProxyRuntime(workers: 1, serving: farState) : nil
      let breaking = BreakingLine()
      let relay = breaking.listen(before: await far?.publish(farState).address(of: .meshInbound)?.port ?? origin.port)
      var mesh = HTTP2UpstreamTests.mesh(relay.port, protocol: serverIsHTTP2 ? .http2 : .http)
      if line == .tls {
        mesh.clusters?[0].tls = .simple(serverName: "a", subjectAltNames: [], caCertificates: nil, insecureSkipVerify: true)
      }
      let state = line == .mesh ? MeshHopTests.client(relay.port, origin.port, identities.client) : mesh.state()
      let near = try ProxyRuntime(workers: 1, serving: state)
      let port = await near.publish(state).address(of: TestMesh.client)?.port ?? 0
      let outcome = await blocking { [clientIsHTTP2] in
        if isReused, call("/earlier", at: port, isHTTP2: clientIsHTTP2) != .whole { return Outcome.wrong }
        breaking.arm(planned)
        return call("/pay", at: port, isHTTP2: clientIsHTTP2)
      }
      await near.stop()
      await far?.stop()
      return withExtendedLifetime(relay) { (outcome, origin.requests.count { $0.contains("/pay") }, breaking) }
    }
  }

  private static func breaks(in line: BreakingLine, _ random: inout SeededGenerator) -> [BreakingLine.Break] {
    [true, false].flatMap { isTowardsServer in
      var end = 0
      var offsets = [0]
      for piece in line.pieces where piece.isTowardsServer == isTowardsServer {
        offsets += [end + random.index(below: piece.count), end + piece.count]
        end += piece.count
      }
      // However the reads fall, one break is in the middle of the body.
      return (offsets + [end - end / 4]).map {
        BreakingLine.Break(isTowardsServer: isTowardsServer, offset: $0, isReset: random.index(below: 2) == 0)
      }
    }
  }

  @Test(arguments: Line.allCases, [(false, false), (false, true), (true, false), (true, true)])
  func `the server never runs a POST twice, and a response is whole or ends with an error`(
    line: Line, isHTTP2: (client: Bool, server: Bool)
  ) async throws {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let files = try CertificateFiles("outside", signedBy: CertificateFiles.signer())
    let scene = Scene(
      line: line, clientIsHTTP2: isHTTP2.client, serverIsHTTP2: isHTTP2.server,
      context: try .server(identity: files.identity, trust: .nobody, protocols: ["h2", "http/1.1"], minimum: .tls12),
      identities: (try authority.identity("reviews", bundle: bundle), try authority.identity("client", bundle: bundle)))
    var random = SeededGenerator(seed: 1)
    var outcomes: Set<Outcome> = []
    for isReused in [false, true] {
      let unbroken = try await scene.run(nil, isReused: isReused)
      #expect(unbroken.outcome == .whole && unbroken.runs == 1)
      for planned in Self.breaks(in: unbroken.line, &random) {
        let (outcome, runs, _) = try await scene.run(planned, isReused: isReused)
        #expect(runs <= 1 && outcome != .wrong, "\(planned), reused: \(isReused), \(outcome) after \(runs) runs")
        outcomes.insert(outcome)
      }
    }
    #expect(outcomes.isSuperset(of: [.refused, .cut]))
  }
}
