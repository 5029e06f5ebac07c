import HTTPCodec
import Proxy
import SnapshotModel
import Synchronization
import TestSupport
import Testing

/// Services that an HTTPRoute has asked about its requests (`ExternalAuth`), at a gateway and for clients of the mesh.
@Suite("Authorizers of routes", .serialized) struct RouteAuthorizerTests {
  private static let api = "gateway.networking.k8s.io/v1"
  private static let edge = ConfiguredMesh.object(
    api, "Gateway", "edge", "gatewayClassName: istio, listeners: [{name: a, port: 8080, protocol: HTTP}]")

  private static func filter(_ spec: String) -> String { "filters: [{type: ExternalAuth, externalAuth: {\(spec)}}]" }
  private static func route(_ rule: String) -> String {
    let parents = "parentRefs: [{name: edge}, {group: '', kind: Service, name: reviews}]"
    return edge + ConfiguredMesh.object(api, "HTTPRoute", "reviews", "\(parents), rules: [{\(rule)}]")
  }
  private static let backend = "backendRefs: [{name: reviews, port: 80}]"

  /// What each request is answered at the gateway and from a client of the mesh, and what the application has got.
  private static func ask(
    _ text: String, _ authorizer: Origin, _ requests: [String]
  ) async throws -> (statuses: [Int?], received: [String]) {
    let origin = Origin.text("here")
    let applications: [ConfiguredMesh.Application] = [
      .client(), .gateway(), .server("reviews", origin), .server("auth", authorizer),
    ]
    let statuses = try await ConfiguredMesh.run(text, applications) { mesh in
      requests.flatMap { [mesh.ask(gateway: 8080, $0), mesh.ask("client", $0)] }
    }
    return (statuses, origin.requests)
  }

  private static func get(_ fields: String = "") -> String { "GET /a?b=c HTTP/1.1\r\nHost: reviews\r\n\(fields)" }

  @Test func `one that speaks HTTP sees the client's request, and says what the backend gets`() async throws {
    let authorizer = Origin.serving { request in
      let isKnown = request.header("authorization") == "Bearer jane"
      return HTTPResponse(
        status: isKnown ? 200 : 401, headers: [HTTPField("x-user", "jane"), HTTPField("x-other", "1")], body: Array("who?".utf8)
      )
    }
    let path = "{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /new}}}"
    let asked = "protocol: HTTP, backendRef: {name: auth, port: 80}"
    for (settings, others) in [
      ("path: /check/, allowedHeaders: [X-More], allowedResponseHeaders: [X-User]", false), ("", true),
    ] {
      let text = Self.route("\(Self.filter("\(asked), http: {\(settings)}").dropLast()), \(path)], \(Self.backend)")
      let (statuses, received) = try await Self.ask(
        text, authorizer, [Self.get("Authorization: Bearer jane\r\nX-More: 2\r\nCookie: a=1\r\n"), Self.get()])
      #expect(statuses == [200, 200, 401, 401])
      #expect(received.count == 2)
      for request in received {
        #expect(request.hasPrefix("GET /new?b=c HTTP/1.1\r\n") && request.contains("x-user: jane\r\n"), "\(request)")
        #expect(request.contains("x-other: 1\r\n") == others && !request.contains("content-type"))
      }
    }
    let checks = authorizer.requests
    #expect(checks.count == 8)
    #expect(checks.prefix(4).allSatisfy { $0.hasPrefix("GET /check/a?b=c HTTP/1.1\r\n") }, "\(checks)")
    #expect(checks.suffix(4).allSatisfy { $0.hasPrefix("GET /a?b=c HTTP/1.1\r\n") && !$0.contains("x-more") })
    #expect(checks[0].lowercased().contains("x-more: 2\r\n") && !checks[0].lowercased().contains("cookie"))
  }

  @Test func `a request finds its backend although the clusters get other numbers while it is judged`() async throws {
    let authorizer = Origin { origin, wire in
      _ = wire.receive(until: "\r\n\r\n")
      origin.awaitPermission()
      wire.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
    }
    let text = Self.route("\(Self.filter("protocol: HTTP, backendRef: {name: auth, port: 80}, http: {}")), \(Self.backend)")
    let applications: [ConfiguredMesh.Application] = [
      .client(), .gateway(), .server("reviews", Origin.text("here")), .server("auth", authorizer),
    ]
    let served = Mutex<MeshSnapshot?>(nil)
    let asking = Mutex<Wire?>(nil)
    try await ConfiguredMesh.run(
      text, applications,
      editing: { snapshot in
        if !snapshot.gateways.isEmpty { served.withLock { $0 = snapshot } }
        return snapshot
      }
    ) { mesh in
      let wire = Wire.connect(port: mesh.gateways[8080] ?? 0)
      wire.send(Self.get("\r\n"))
      authorizer.awaitConnection()
      asking.withLock { $0 = wire }
    } afterwards: { nodes in
      let old = try #require(served.withLock { $0 })
      let clusters = Array(old.clusters)
      let next = MeshSnapshot(
        revision: 2, registryVersion: 1, settings: old.settings, services: Array(old.services),
        clusters: Array(clusters[1...]) + [clusters[0]], workloads: Array(old.workloads), outbound: old.outbound,
        localWorkloads: old.localWorkloads, gateways: old.gateways, tcp: old.tcp, inbound: old.inbound)
      _ = await nodes["n1"]?.publish(ProxyState(snapshot: next, listeners: []))
      authorizer.permit()
      let wire = try #require(asking.withLock { $0 })
      #expect(await blocking { wire.receive(until: "\r\n\r\n") }.hasPrefix("HTTP/1.1 200"))
    }
  }

  @Test func `one that speaks gRPC is told the fields that it may know, and bodies up to a length`() async throws {
    let seen = Mutex<[AskedCheck]>([])
    let authorizer = Origin.authorizer { check in
      seen.withLock { $0.append(check) }
      return .allow([("x-user", "jane", nil)])
    }
    let settings =
      "protocol: GRPC, backendRef: {name: auth, port: 80}, grpc: {allowedHeaders: [x-more]}, forwardBody: {maxSize: 4}"
    let posts = ["four", "fives"].map { body in
      "POST / HTTP/1.1\r\nHost: reviews\r\nX-More: 2\r\nX-Secret: 3\r\nContent-Length: \(body.count)\r\n\r\n\(body)"
    }
    let origin = Origin.text("here")
    let applications: [ConfiguredMesh.Application] = [
      .client(), .gateway(), .server("reviews", origin), .server("auth", authorizer),
    ]
    let statuses = try await ConfiguredMesh.run(Self.route("\(Self.filter(settings)), \(Self.backend)"), applications) { mesh in
      posts.flatMap { post in
        [mesh.gateways[8080], mesh.outbound["client"]].map { TestClient(port: $0 ?? 0).request(post)?.status }
      }
    }
    #expect(statuses == [200, 200, 413, 413])
    #expect(origin.requests.count == 2 && origin.requests.allSatisfy { $0.contains("x-user: jane\r\n") })
    let checks = seen.withLock { $0 }
    #expect(checks.map(\.body) == ["four", "four"])
    #expect(checks.allSatisfy { $0.headers["x-more"] == "2" && $0.headers["x-secret"] == nil && $0.headers[":path"] == "/" })
  }

  @Test func `a backend has one of its own, and nothing passes one that fails or is not there`() async throws {
    let authorizer = Origin.serving { _ in HTTPResponse(status: 500, headers: [], body: []) }
    func asked(_ name: String) -> String { Self.filter("protocol: HTTP, http: {}, backendRef: {name: \(name), port: 80}") }
    let own = "{name: reviews, port: 80, \(asked("auth"))}, {name: auth, port: 80, weight: 0}"
    for (rule, status) in [
      ("backendRefs: [\(own)]", 403), ("\(asked("auth")), \(Self.backend)", 403), ("\(asked("nobody")), \(Self.backend)", 500),
    ] {
      let (statuses, received) = try await Self.ask(Self.route(rule), authorizer, [Self.get()])
      #expect(statuses == [status, status], "\(rule)")
      #expect(received.isEmpty)
    }
  }
}
