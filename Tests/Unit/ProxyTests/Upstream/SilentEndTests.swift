import Glibc
import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Testing

/// Peers that close without the goodbye of TLS, as Python's do: what they have said arrives whole, and then an orderly end.
@Suite("Silent ends of TLS", .serialized) struct SilentEndTests {
  private static let size = 3 << 20
  private static let insecure = UpstreamTLS.simple(
    serverName: "a.example", subjectAltNames: [], caCertificates: nil, insecureSkipVerify: true)

  /// A server that speaks a protocol of its own name, and takes no client that asks for another one.
  private static func server(
    _ protocols: [String], _ talk: @escaping @Sendable (TLSSession) -> Void
  ) throws -> Origin {
    let files = try CertificateFiles("outside", signedBy: CertificateFiles.signer())
    let context = try TLSContext.server(identity: files.identity, trust: .nobody, protocols: protocols, minimum: .tls12)
    return Origin { origin, wire in
      guard let session = try? TLSSession(context, descriptor: wire.descriptor), session.handshake() == .done else { return }
      talk(session)
      wire.endWriting()
      origin.note(1)
      // Closing with unread bytes would reset the connection.
      _ = wire.receiveAll()
    }
  }

  /// Reads to the end, slower than the sender writes; the count, and whether the end was orderly.
  private static func readSlowly(_ wire: Wire, from origin: Origin) -> (count: Int, isOrderly: Bool) {
    var count = wire.receive(count: 10_000).count
    for _ in 0..<100 where origin.noted == 0 { poll(nil, 0, 2) }
    var buffer = [UInt8](repeating: 0, count: 65_536)
    while true {
      let result = recv(wire.descriptor, &buffer, buffer.count, 0)
      guard result > 0 else { return (count, result == 0) }
      count += result
    }
  }

  @Test func `an opaque server is asked for no protocol, and all it says arrives`() async throws {
    let origin = try Self.server(["mqtt"]) { session in session.writeAll([UInt8](repeating: 7, count: Self.size)) }
    let mesh = TestMesh.database([TestMesh.endpoint(origin.port)]) { $0.tls = Self.insecure }
    let (result, statistics) = try await mesh.serve(TestMesh.forward) { port in
      let wire = Wire.connect(port: port)
      let (count, isOrderly) = Self.readSlowly(wire, from: origin)
      return [count, isOrderly ? 1 : 0]
    }
    #expect(result == [Self.size, 1])
    #expect(MeshTestStatistics.total(statistics, "istio_tcp_sent_bytes_total") == Double(Self.size))
  }

  @Test func `what a client of a gateway says arrives`() async throws {
    let files = try CertificateFiles("gateway", signedBy: CertificateFiles.signer())
    let origin = Origin { origin, wire in
      poll(nil, 0, 50)
      origin.note(wire.receive(count: Self.size + 1).count)
      wire.send("thanks")
    }
    var mesh = TestMesh.database([TestMesh.endpoint(origin.port)])
    var listener = GatewayListener(port: 8443, gateways: ["default/edge"], localWorkload: 0, table: mesh.table(port: 8443))
    let destination = WeightedDestination(cluster: 0, clusterName: "c", weight: 1)
    listener.role = .tls(
      ServerTLS(sources: [.files(certificate: files.certificate, key: files.key)]),
      [TCPRoute(origin: nil, destinations: [destination])])
    listener.serverNames = [ServerNamePattern("*")]
    mesh.gateways = [listener]
    let context = try TLSContext.client(identity: nil, trust: .nobody, protocols: [], minimum: .tls12)
    let (_, _) = try await mesh.serve(.gateway(port: 8443)) { port in
      guard let client = TLSWire(port: port, context, serverName: "a.example") else { return }
      client.session.writeAll([UInt8](repeating: 7, count: Self.size))
      client.wire.endWriting()
      _ = client.receive(until: "thanks")
    }
    #expect(origin.noted == Self.size)
  }

  @Test func `an answer without a length is whole, and one that falls short of its length is not`() async throws {
    for (head, expected) in [("", 300_000), ("Content-Length: 300001\r\n", nil), ("Transfer-Encoding: chunked\r\n", nil)]
      as [(String, Int?)]
    {
      let origin = try Self.server(["http/1.1"]) { session in
        var buffer = [UInt8](repeating: 0, count: 4096)
        _ = buffer.withUnsafeMutableBytes { session.read(into: $0) }
        let chunk = head.contains("chunked") ? "493e0\r\n" : ""
        session.writeAll(Array("HTTP/1.1 200 OK\r\n\(head)\r\n\(chunk)".utf8) + [UInt8](repeating: 0x61, count: 300_000))
      }
      var mesh = TestMesh()
      var cluster = mesh.cluster(endpoints: [TestMesh.endpoint(origin.port)])
      cluster.tls = Self.insecure
      mesh.clusters = [cluster]
      let (count, _) = try await mesh.run { port in TestClient(port: port).request(MeshHopTests.get)?.body.count }
      #expect(count == expected)
    }
  }
}

extension TLSSession {
  /// Over a blocking socket.
  func writeAll(_ bytes: [UInt8]) {
    var rest = bytes[...]
    while !rest.isEmpty {
      guard case .bytes(let count) = rest.withUnsafeBytes({ write($0) }) else { return }
      rest = rest.dropFirst(count)
    }
  }
}

/// Certificates of the mesh that are no workload's.
@Suite("Nodes at the mesh port") struct NodeCertificateTests {
  @Test func `a node is no workload, and is refused at the mesh port`() async throws {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let origin = Origin.text("far")
    let state = MeshHopTests.server(origin.port, try authority.identity("reviews", bundle: bundle))
    let far = try ProxyRuntime(workers: 1, serving: state)
    let port = await far.publish(state).address(of: .meshInbound)?.port ?? 0
    let name = "\(origin.port).reviews-v1.default.workload.mesh"
    for (identity, isServed) in [
      (TestMesh.identity("client"), true), (try SPIFFEID.node(trustDomain: "cluster.local", name: TestMesh.label("n1")), false),
    ] {
      let key = PrivateKey.generate()
      let leaf = try authority.signer.issue(
        to: key.publicKey, identity: identity, now: MeshHopTests.Authority.today, lifetime: 3600)
      let context = try TLSContext.client(
        identity: TLSIdentity(chain: [leaf], key: key), trust: .members(bundle), protocols: [])
      let answer = await blocking { () -> String in
        guard let client = TLSWire(port: port, context, serverName: name) else { return "" }
        client.send(GatewayTLSTests.get)
        return client.receive(until: "far")
      }
      #expect(answer.contains("200 OK") == isServed)
    }
    #expect(origin.requests.count == 1)
    #expect(await far.statistics().counters.handshakeFailures == 1)
    await far.stop()
  }
}
