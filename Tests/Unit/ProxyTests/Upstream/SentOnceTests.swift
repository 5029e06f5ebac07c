import HTTPCodec
import Networking
import Proxy
import SnapshotModel
import Testing

/// The first request on a connection with TLS origination, which fails before the server has said anything.
@Suite("Requests that are sent once", .serialized) struct SentOnceTests {
  /// Reads a POST to its end, and resets the connection.
  private static func server(trusting trust: TLSTrust) throws -> Origin {
    let files = try CertificateFiles("outside", signedBy: CertificateFiles.signer())
    let context = try TLSContext.server(identity: files.identity, trust: trust, protocols: ["h2", "http/1.1"], minimum: .tls12)
    return Origin { origin, wire in
      guard let session = try? TLSSession(context, descriptor: wire.descriptor), session.handshake() == .done else {
        _ = wire.receiveAll()
        return
      }
      var request: [UInt8] = []
      var buffer = [UInt8](repeating: 0, count: 4096)
      while !String(decoding: request, as: UTF8.self).contains("payment") {
        guard case .bytes(let count) = buffer.withUnsafeMutableBytes({ session.read(into: $0) }) else { return }
        request += buffer.prefix(count)
      }
      origin.record(request)
      wire.abandon()
    }
  }

  /// Returns the body of the response.
  private func post(to origin: Origin, speaking portProtocol: PortProtocol) async throws -> String {
    var mesh = TestMesh()
    var cluster = mesh.cluster(endpoints: [TestMesh.endpoint(origin.port)])
    cluster.tls = .simple(serverName: "a.example", subjectAltNames: [], caCertificates: nil, insecureSkipVerify: true)
    cluster.protocol = portProtocol
    mesh.clusters = [cluster]
    let (response, _) = try await mesh.run { port in
      TestClient(port: port).request("POST / HTTP/1.1\r\nHost: reviews\r\nContent-Length: 7\r\n\r\npayment")
    }
    #expect(response?.status == 503)
    return String(decoding: response?.body ?? [], as: UTF8.self)
  }

  @Test(arguments: [PortProtocol.http, .http2])
  func `a POST that the server has read before a reset runs once`(portProtocol: PortProtocol) async throws {
    let origin = try Self.server(trusting: .nobody)
    let reason = try await post(to: origin, speaking: portProtocol)
    #expect(origin.requests.count == 1)
    #expect(!reason.contains("TLS_error"))
  }

  @Test(arguments: [PortProtocol.http, .http2])
  func `a POST is retried when the server refuses the certificate`(portProtocol: PortProtocol) async throws {
    let origin = try Self.server(trusting: .members(MeshHopTests.bundle(MeshHopTests.Authority("n1"))))
    let reason = try await post(to: origin, speaking: portProtocol)
    #expect(origin.connections == 3)
    #expect(origin.requests.isEmpty)
    #expect(reason.contains("TLS_error"))
  }
}
