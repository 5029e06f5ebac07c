import HTTP2
import HTTPCodec
import Primitives
import Protobuf
import Proxy
import SnapshotModel
import Synchronization
import TestSupport
import Testing
import Traffic

/// Keeps all budgets itself, as the only node of a mesh; asked about `/silence` it does not answer.
struct LoneLender: RateLimitLender {
  private final class Book: Sendable { let ledgers = Mutex(RateLimitLedgers(of: "n1")) }
  private let book = Book()

  let nodes = 1

  func lend(_ ask: QuotaRequest, then: @escaping @Sendable (RateLimitLoan?) -> Void) {
    if String(decoding: ask.budget, as: UTF8.self).contains("/silence") { return }
    Task { [book] in
      let answer = book.ledgers.withLock { $0.lend(ask, to: "n1", among: 1, at: 1000) }
      if case .loan(let loan) = answer { then(loan) }
    }
  }
}

/// Limits that hold for the whole mesh, kept by it or by Envoy's rate-limit service.
@Suite("Rate limits of the mesh", .serialized) struct GlobalRateLimitTests {
  private static func policy(
    _ limit: RateLimit?, service: CalledService? = nil, _ change: (inout RateLimitFilter) -> Void = { _ in }
  ) -> RateLimitPolicy {
    var filter = RateLimitFilter(domain: "d")
    change(&filter)
    let path = RateLimitAction.requestHeader(name: Array(":path".utf8), key: Array("PATH".utf8), skipIfAbsent: false)
    var root = RateLimitDomain.Level()
    root.others[Array("PATH".utf8)] = RateLimitDomain.Rule(limit: limit)
    return RateLimitPolicy(
      filter: filter,
      rules: [RateLimitDescriptorRule(actions: [path])],
      service: service, limits: limit == nil ? nil : RateLimitDomain(name: "d", root: root))
  }

  @Test(arguments: WaysInTests.Way.allCases) func `they hold whatever way requests come`(by way: WaysInTests.Way) async throws {
    let origin = Origin.text("here")
    let (statuses, counts) = try await WaysInTests.open(
      origin, .http, ConnectionPoolPolicy(), nil, Self.policy(RateLimit(requests: 1, unit: .year)), expecting: 3
    ) { ports in (0..<3).map { _ in WaysInTests.ask(way, ports) } }
    #expect(statuses == (way == .mirror ? [200, 200, 200] : [200, 429, 429]))
    #expect(origin.requests.count == 1)
    #expect(
      counts == [WaysInTests.Count(status: "200", flags: "-"): 1, WaysInTests.Count(status: "429", flags: "RL"): 2])
  }

  /// The answers to requests for these paths, and what the application got.
  private static func ask(
    _ policy: RateLimitPolicy, service: UInt16? = nil, _ paths: [String], log: LogLines = LogLines()
  ) async throws -> (answers: [HTTPResponse?], received: [String]) {
    let origin = Origin.text("here")
    var options = ProxyOptions()
    options.accessLog = { log.add($0) }
    let (answers, _) = try await WaysInTests.open(
      origin, .http, ConnectionPoolPolicy(), nil, policy, options: options, authorizer: service ?? closedPort(),
      expecting: paths.count
    ) { ports in
      paths.map { TestClient(port: ports.own[TestMesh.client] ?? 0).request("GET \($0) HTTP/1.1\r\nHost: reviews\r\n\r\n") }
    }
    return (answers, origin.requests)
  }

  @Test func `a refusal says what limit was met`() async throws {
    let policy = Self.policy(RateLimit(requests: 1, unit: .year, name: "pages")) { $0.addsRateLimitHeaders = true }
    let (answers, _) = try await Self.ask(policy, ["/a", "/a", "/b"])
    #expect(answers.map { $0?.status } == [200, 429, 200])
    #expect(answers[1]?.header("x-envoy-ratelimited") == "true" && answers[1]?.body == [])
    #expect(answers[1]?.header("x-ratelimit-limit") == "1, 1;w=31536000;name=\"pages\"")
    #expect(answers.map { $0?.header("x-ratelimit-remaining") } == ["0", "0", "0"])
  }

  @Test func `a client over its own limit uses up nothing of what is there for all`() async throws {
    var policy = Self.policy(nil)
    let path = policy.rules[0]
    let all = RateLimitAction.genericKey(key: Array("all".utf8), value: Array("yes".utf8))
    policy.rules = [RateLimitDescriptorRule(actions: [all]), path]
    var root = RateLimitDomain.Level()
    root.others[Array("all".utf8)] = RateLimitDomain.Rule(limit: RateLimit(requests: 3, unit: .year))
    root.others[Array("PATH".utf8)] = RateLimitDomain.Rule(limit: RateLimit(requests: 1, unit: .year))
    policy.limits = RateLimitDomain(name: "d", root: root)
    let (answers, _) = try await Self.ask(policy, ["/a", "/a", "/a", "/a", "/b", "/c", "/d"])
    #expect(answers.map { $0?.status } == [200, 429, 429, 429, 200, 200, 429])
  }

  @Test func `a node whose question is not answered lets its own part pass, and no more`() async throws {
    let policy = Self.policy(RateLimit(requests: 3, unit: .year))
    let (answers, _) = try await Self.ask(policy, Array(repeating: "/silence", count: 5))
    #expect(answers.map { $0?.status } == [200, 200, 200, 429, 429])
  }

  // MARK: Envoy's service

  private static func service(_ write: @escaping @Sendable (String, inout ProtobufWriter) -> Void) -> Origin {
    .http2 { peer, id in
      guard HTTP2Peer.line(peer.messages[id]).hasPrefix("POST /envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit ")
      else { return peer.respond(id, headers: ["content-type": "application/grpc", "grpc-status": "12"]) }
      // The last text of the request is the path.
      let asked = String(decoding: (peer.messages[id]?.body ?? []).dropFirst(5), as: UTF8.self)
      if asked.hasSuffix("/error") {
        return peer.respond(id, headers: ["content-type": "application/grpc", "grpc-status": "14"])
      }
      if asked.hasSuffix("/silence") { return }
      var message = ProtobufWriter()
      write(asked, &message)
      peer.respond(
        id, headers: ["content-type": "application/grpc"], body: GRPCMessages.framed(message.bytes),
        trailers: ["grpc-status": "0"])
    }
  }

  @Test func `Envoy's service decides, where there is one`() async throws {
    let service = Self.service { asked, message in
      let isOver = asked.hasSuffix("/limited")
      message.write(1, isOver ? 2 : 1)
      message.write(2) { status in
        status.write(1, isOver ? 2 : 1)
        status.write(2) { limit in
          limit.write(1, 5)
          limit.write(2, 2)
        }
        status.write(3, isOver ? 0 : 3)
        status.write(4) { $0.write(1, 17) }
      }
      message.write(3, key: Array("x-told".utf8), value: Array("client".utf8))
      message.write(4, key: Array("x-told".utf8), value: Array("application".utf8))
      if isOver { message.write(5, "slow down") }
    }
    let policy = Self.policy(RateLimit(requests: 0), service: AuthorizerTests.service) {
      $0.addsRateLimitHeaders = true
      $0.timeout = .seconds(30)
    }
    let log = LogLines()
    let (answers, received) = try await Self.ask(policy, service: service.port, ["/free", "/limited"], log: log)
    #expect(answers.map { $0?.status } == [200, 429])
    #expect(answers.map { $0?.header("x-told") } == ["client", "client"])
    #expect(answers.map { $0?.header("x-ratelimit-remaining") } == ["3", "0"])
    #expect(answers[0]?.header("x-ratelimit-limit") == "5, 5;w=60" && answers[0]?.header("x-ratelimit-reset") == "17")
    #expect(answers[1].map { String(decoding: $0.body, as: UTF8.self) } == "slow down")
    #expect(received.count == 1 && received[0].contains("x-told: application\r\n"))
    #expect(log.text.contains("RL request_rate_limited"), "\(log.text)")
  }

  @Test(arguments: [false, true]) func `without an answer requests pass, unless the filter denies them`(denies: Bool)
    async throws
  {
    let service = Self.service { _, _ in }
    let policy = Self.policy(nil, service: AuthorizerTests.service) { $0.deniesOnFailure = denies }
    let log = LogLines()
    let (answers, received) = try await Self.ask(policy, service: service.port, ["/error", "/silence"], log: log)
    #expect(answers.map { $0?.status } == (denies ? [500, 500] : [200, 200]))
    #expect(received.count == (denies ? 0 : 2))
    #expect(log.text.contains("RLSE rate_limiter_error") == denies, "\(log.text)")
  }
}
