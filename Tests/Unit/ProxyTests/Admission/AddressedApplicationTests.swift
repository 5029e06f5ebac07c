import HTTPCodec
import Networking
import Proxy
import SnapshotModel
import Testing

/// Applications of this node that somebody calls as if they were outside the mesh: their workloads' policies and limits hold.
@Suite("Applications called by address", .serialized) struct AddressedApplicationTests {
  /// An application that ends TLS itself.
  private static func secureOrigin(_ answer: String) throws -> Origin {
    let files = try CertificateFiles("reviews", signedBy: CertificateFiles.signer())
    let context = try TLSContext.server(identity: files.identity, trust: .nobody, protocols: ["http/1.1"], minimum: .tls12)
    return Origin { origin, wire in
      guard let session = try? TLSSession(context, descriptor: wire.descriptor), session.handshake() == .done else { return }
      var heard: [UInt8] = []
      var buffer = [UInt8](repeating: 0, count: 4096)
      while case .bytes(let count) = buffer.withUnsafeMutableBytes({ session.read(into: $0) }), count > 0 {
        heard += buffer.prefix(count)
        guard heard.suffix(4) == [13, 10, 13, 10] else { continue }
        origin.record(heard)
        heard = []
        session.writeAll(Array("HTTP/1.1 200 OK\r\ncontent-length: \(answer.utf8.count)\r\n\r\n\(answer)".utf8))
      }
    }
  }

  /// A ServiceEntry with the address of an application, called with TLS or without.
  private static func entry(_ port: UInt16, isSecure: Bool, at address: String = "127.0.0.1") -> String {
    let rule = "host: shop.example, trafficPolicy: {tls: {mode: SIMPLE, insecureSkipVerify: true}}"
    return ConfiguredMesh.object(
      "networking.istio.io/v1", "ServiceEntry", "shop",
      "hosts: [shop.example], resolution: STATIC, endpoints: [{address: \(address)}], "
        + "ports: [{number: 80, name: http, protocol: HTTP, targetPort: \(port)}]")
      + (isSecure ? ConfiguredMesh.object("networking.istio.io/v1", "DestinationRule", "shop", rule) : "")
  }

  private static let onlyPublic = ConfiguredMesh.policy(
    "public", "rules: [{to: [{operation: {paths: [/public]}}]}]", of: "reviews")

  @Test(arguments: [false, true]) func `a policy holds behind a ServiceEntry`(isSecure: Bool) async throws {
    let origin = try isSecure ? Self.secureOrigin("here") : Origin.text("here")
    let text = Self.entry(origin.port, isSecure: isSecure) + Self.onlyPublic
    let statuses = try await ConfiguredMesh.run(text, [.client(), .gateway(), .server("reviews", origin)]) { mesh in
      // Twice, since a connection that there is must not lead past it either.
      ["/public", "/x", "/public", "/x"].map { mesh.ask("client", "shop.example\($0)") }
    }
    #expect(statuses == [200, 403, 200, 403])
    #expect(origin.requests.count == 2)
    #expect(origin.connections == 1)
  }

  /// TLS of a DestinationRule ends in the application, and its node decides about the connection that carries it.
  @Test(arguments: ["n1", "n2"])
  func `so does that of an application that ends TLS itself`(node: String) async throws {
    let origin = try Self.secureOrigin("here")
    let rule = ConfiguredMesh.object(
      "networking.istio.io/v1", "DestinationRule", "reviews",
      "host: reviews, trafficPolicy: {tls: {mode: SIMPLE, insecureSkipVerify: true}}")
    let friends = ConfiguredMesh.policy(
      "friends", "rules: [{from: [{source: {principals: [cluster.local/ns/default/sa/client]}}]}]", of: "reviews")
    let applications: [ConfiguredMesh.Application] = [.client(), .client("other"), .server("reviews", origin, on: node)]
    let (statuses, refusal) = try await ConfiguredMesh.run(rule + friends, applications) { mesh in
      let other = TestClient(port: mesh.outbound["other"] ?? 0)
      let refusal = other.request("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n")
      return (["client", "client"].map { mesh.ask($0, "reviews/") }, refusal)
    }
    #expect(statuses == [200, 200])
    #expect(origin.requests.count == 2)
    // At once: nobody waits for a handshake that will not come.
    let reason = String(decoding: refusal?.body ?? [], as: UTF8.self)
    #expect(refusal?.status == (node == "n1" ? 403 : 503) && reason.contains(node == "n1" ? "RBAC" : "TLS_error"), "\(reason)")
  }

  @Test func `whatever address of its host an application is called by`() async throws {
    let origin = Origin.text("here")
    var reviews = ConfiguredMesh.Application.server("reviews", origin)
    // As on a host whose programs listen everywhere.
    reviews.address = "192.0.2.1"
    let statuses = try await ConfiguredMesh.run(
      Self.entry(origin.port, isSecure: false) + Self.onlyPublic, [.client(), reviews]
    ) {
      mesh in
      ["shop.example/public", "shop.example/x", "127.0.0.1:\(origin.port)/x"].map { mesh.ask("client", $0) }
    }
    #expect(statuses == [200, 403, 403])
  }

  @Test(arguments: WaysInTests.Way.allCases.filter { $0 != .mirror })
  func `a request that has waited for a connection counts once for the rate`(by way: WaysInTests.Way) async throws {
    let origin = Origin { origin, wire in
      while !wire.receive(until: "\r\n\r\n").isEmpty {
        origin.awaitPermission()
        wire.send("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
      }
    }
    let rate = LocalRateLimit(bucket: LocalRateLimit.Bucket(maxTokens: 2, fillInterval: .seconds(3600)))
    let limits = ConnectionPoolPolicy(maxConnections: 1, maxPendingRequests: 1)
    let (statuses, _) = try await WaysInTests.open(origin, .http, limits, rate, expecting: 2) { ports -> [Int?] in
      let first = WaysInTests.send(way, ports)
      origin.awaitConnection()
      let second = WaysInTests.send(way, ports)
      _ = second.wire.hasBytes(within: 100)
      for _ in 0..<2 { origin.permit() }
      return [first.response()?.status, second.response()?.status]
    }
    #expect(statuses == [200, 200])
    #expect(origin.connections == 1)
  }
}
