import HTTPCodec
import Inspection
import Primitives
import Proxy
import Synchronization
import TestSupport
import Testing
import Traffic

/// What two real nodes keep of failures that users make, and say about them.
@Suite("Past requests of real nodes", .serialized) struct PastRequestTests {
  /// By the id that the client gives, each from what happens at one host.
  private struct Case: Sendable {
    var kind: RequestCause.Kind
    var host: String
    var path = "/"
  }

  private static let cases = [
    Case(kind: .noRoute, host: "reviews", path: "/nowhere"), Case(kind: .missingSubset, host: "reviews", path: "/subset"),
    Case(kind: .deadEndpoint, host: "dead.example"), Case(kind: .timeout, host: "silent", path: "/limited"),
    Case(kind: .denied, host: "closed"), Case(kind: .rateLimit, host: "limited"),
    Case(kind: .tlsMismatch, host: "plain.example"),
    Case(kind: .circuitOpen, host: "silent"), Case(kind: .application, host: "broken"),
  ]

  private static func id(_ number: Int) -> String { "00000000-0000-4000-8000-00000000000\(number)" }

  private static func configuration(dead: UInt16, plain: UInt16) -> String {
    func outside(_ name: String, _ port: UInt16) -> String {
      ConfiguredMesh.object(
        "networking.istio.io/v1", "ServiceEntry", name,
        "hosts: [\(name).example], ports: [{number: 80, name: http, protocol: HTTP, targetPort: \(port)}], resolution: STATIC, "
          + "endpoints: [{address: 127.0.0.1}]")
    }
    func rule(_ name: String, host: String, _ policy: String) -> String {
      ConfiguredMesh.object(
        "networking.istio.io/v1", "DestinationRule", name, "host: \(host), trafficPolicy: {\(policy)}")
    }
    let limit = """
      workloadSelector: {labels: {app: limited}}, configPatches: [{applyTo: HTTP_FILTER, match: {context: SIDECAR_INBOUND}, patch: \
      {operation: INSERT_BEFORE, value: {name: envoy.filters.http.local_ratelimit, typed_config: \
      {"@type": type.googleapis.com/udpa.type.v1.TypedStruct, \
      type_url: type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit, value: {stat_prefix: a, \
      token_bucket: {max_tokens: 1, tokens_per_fill: 1, fill_interval: 3600s}, \
      filter_enabled: {default_value: {numerator: 100}}, filter_enforced: {default_value: {numerator: 100}}}}}}}]
      """
    return outside("dead", dead) + outside("plain", plain)
      + rule("plain", host: "plain.example", "tls: {mode: SIMPLE}")
      + rule("silent", host: "silent", "connectionPool: {http: {http2MaxRequests: 1}}")
      + ConfiguredMesh.policy("closed", "action: ALLOW", of: "closed")
      + ConfiguredMesh.object("networking.istio.io/v1alpha3", "EnvoyFilter", "limit", limit)
      + ConfiguredMesh.object(
        "networking.istio.io/v1", "VirtualService", "reviews",
        "hosts: [reviews], http: [{match: [{uri: {exact: /subset}}], route: [{destination: {host: reviews, subset: v9}}]}, "
          + "{match: [{uri: {exact: /}}], route: [{destination: {host: reviews}}]}]")
      + ConfiguredMesh.object(
        "networking.istio.io/v1", "VirtualService", "silent",
        "hosts: [silent], http: [{match: [{uri: {exact: /limited}}], timeout: 0.1s, route: [{destination: {host: silent}}]}, "
          + "{route: [{destination: {host: silent}}]}]")
  }

  @Test func `users' failures are told apart by what the nodes have kept`() async throws {
    // Listens, and answers nobody.
    let silent = Origin { origin, wire in
      origin.record(Array(wire.receive(until: "\r\n\r\n").utf8))
      _ = wire.receiveAll()
    }
    let broken = Origin.serving { _ in .init(status: 500, text: "no") }
    let plain = Origin { _, wire in
      _ = wire.receive()
      wire.send("HTTP/1.1 400 Bad Request\r\n\r\n")
    }
    let text = Self.configuration(dead: closedPort(), plain: plain.port)
    let applications: [ConfiguredMesh.Application] =
      [.client(), .server("silent", silent, on: "n2"), .server("broken", broken, on: "n2")]
      + ["reviews", "closed", "limited"].map { .server($0, Origin.text("here"), on: "n2") }
    let stories = Mutex<[String: RequestTree]>([:])
    let answers = try await ConfiguredMesh.run(text, applications) { mesh in
      #expect(mesh.ask("client", "limited/") == 200)
      func ask(_ number: Int, _ one: Case) -> String? {
        let head = "GET \(one.path) HTTP/1.1\r\nHost: \(one.host)\r\nX-Request-Id: \(Self.id(number))\r\n\r\n"
        return TestClient(port: mesh.outbound["client"] ?? 0).request(head)?.header("x-request-id")
      }
      // One request takes the only place that the circuit breaker leaves, until its client is gone.
      var ids: [String?] = []
      for (number, one) in Self.cases.enumerated() {
        guard one.kind == .circuitOpen else {
          ids.append(ask(number, one))
          continue
        }
        let first = Wire.connect(port: mesh.outbound["client"] ?? 0)
        first.send("GET / HTTP/1.1\r\nHost: silent\r\nX-Request-Id: \(Self.id(9))\r\n\r\n")
        _ = try? eventually("the request to take the place") { silent.requests.contains { $0.hasPrefix("GET / ") } }
        ids.append(ask(number, one))
        first.abandon()
      }
      return ids
    } afterwards: { runtimes in
      for number in 0...Self.cases.count {
        let question = PastRequestQuestion(id: Self.id(number), limit: 10)
        // The node hears of a client that is gone a moment later.
        let story = try await eventually("a node to have kept request \(number)") { () async -> RequestTree? in
          var seen: [SeenRequest] = []
          for (name, runtime) in runtimes {
            seen += await runtime.pastRequests(question).requests.map { SeenRequest($0, on: name) }
          }
          return seen.isEmpty ? nil : RequestTree(seen)
        }
        stories.withLock { $0[Self.id(number)] = story }
      }
    }
    for (number, one) in Self.cases.enumerated() {
      let story = try #require(stories.withLock { $0[Self.id(number)] })
      let cause = RequestCause(of: story)
      #expect(cause?.kind == one.kind, "\(one): \(story.text(of: Self.id(number)))")
      #expect(answers[number] == Self.id(number), "the client learns the id of \(one)")
    }
    #expect(stories.withLock { $0[Self.id(9)] }.flatMap { RequestCause(of: $0) }?.kind == .clientGone)
  }

  @Test func `a tap is told each call once, by its caller's node`() async throws {
    let seen = Mutex<[PastRequest]>([])
    let question = TapQuestion(number: 1, filter: TapFilter(service: "reviews", path: "/a"))
    _ = try await ConfiguredMesh.run(
      "", [.client(), .server("reviews", Origin.text("here"), on: "n2")],
      before: { runtimes in
        for runtime in runtimes.values { _ = await runtime.tap(question) }
      }
    ) { mesh in
      ["reviews/a?secret=1", "reviews/b"].map { mesh.ask("client", $0) }
    } afterwards: { runtimes in
      for runtime in runtimes.values {
        let report = await runtime.tap(question)
        seen.withLock { $0 += report.requests }
      }
    }
    let told = seen.withLock { $0 }
    #expect(told.map(\.path) == ["/a"] && told.first?.workload == "default/reviews" && told.first?.status == 200, "\(told)")
  }

  @Test func `a tap of a mirror's service is told the copies`() async throws {
    let seen = Mutex<[PastRequest]>([])
    let question = TapQuestion(number: 1, filter: TapFilter(service: "shadow"))
    let route = """
      apiVersion: networking.istio.io/v1
      kind: VirtualService
      metadata: {name: reviews}
      spec: {hosts: [reviews], http: [{route: [{destination: {host: reviews}}], mirror: {host: shadow}}]}
      ---

      """
    _ = try await ConfiguredMesh.run(
      route, [.client(), .server("reviews", Origin.text("here")), .server("shadow", Origin.text("copy"), on: "n2")],
      before: { runtimes in
        for runtime in runtimes.values { _ = await runtime.tap(question) }
      }
    ) { mesh in
      mesh.ask("client", "reviews/a")
    } afterwards: { runtimes in
      try await eventually("the copy to be told") { () async -> PastRequest? in
        for runtime in runtimes.values {
          let report = await runtime.tap(question)
          seen.withLock { $0 += report.requests }
        }
        return seen.withLock { $0.first }
      }
    }
    let told = seen.withLock { $0 }
    #expect(told.map { "\($0.service) \($0.path) \($0.status) \($0.details)" } == ["default/shadow /a 200 mirror"])
  }
}
