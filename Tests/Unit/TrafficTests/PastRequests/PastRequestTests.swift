import Telemetry
import Testing

@testable import Inspection
@testable import Traffic

/// A call of a request that took 100 ms, unless it says otherwise.
private func seen(
  _ side: PastRequest.Side = .caller, on node: String = "n1", from source: String = "client", to service: String = "reviews",
  status: UInt16 = 200, flags: String = "-", details: String = "via_upstream", began: UInt64 = 1_000_000,
  took: UInt64 = 100_000, _ change: (inout PastRequest) -> Void = { _ in }
) -> SeenRequest {
  var request = PastRequest(
    id: "id", side: side, protocol: "http", began: began, duration: took, source: "default/\(source)", revision: 7)
  (request.service, request.workload) = ("default/\(service)", "default/\(service)-v1")
  (request.method, request.path, request.host) = ("GET", "/x", service)
  (request.status, request.flags, request.details) = (status, flags, details)
  change(&request)
  return SeenRequest(request, on: node)
}

private func cause(_ all: SeenRequest...) -> RequestCause? { RequestCause(of: RequestTree(all)) }

private func routing(cluster: String = "outbound|80||reviews", timeout: UInt64? = nil, obstacles: [String] = [])
  -> PastRequest.Routing
{
  let rule = Explanation.Rule(
    name: "all", origin: "VirtualService default/reviews http[0]", isDeciding: true, reasons: ["has no conditions"])
  return PastRequest.Routing(
    virtualHost: "reviews:80", rules: [rule], cluster: cluster, timeout: timeout, endpoint: "10.0.0.2:80", node: "n2",
    choice: "the only endpoint", obstacles: obstacles)
}

@Suite("Past requests") struct PastRequestTests {
  struct Failure: Sendable, CustomTestStringConvertible {
    var kind: RequestCause.Kind
    var seen: [SeenRequest]
    /// In what is said to the user.
    var words: [String]
    var testDescription: String { "\(kind) \(words)" }

    init(_ kind: RequestCause.Kind, _ words: [String], _ seen: SeenRequest...) {
      (self.kind, self.words, self.seen) = (kind, words, seen)
    }
  }

  private static let failures = [
    Failure(
      .noRoute, ["No rule for reviews:80 matches GET /x"],
      seen(status: 404, flags: "NR", details: "route_not_found") { $0.routing = routing() }),
    Failure(
      .missingSubset, ["subset v9 of reviews", "Define subset v9"],
      seen(status: 503, flags: "NC", details: "cluster_not_found") { $0.routing = routing(cluster: "outbound|80|v9|reviews") }),
    Failure(
      .noEndpoint, ["10.0.0.2:80 unhealthy"],
      seen(status: 503, flags: "UH", details: "no_healthy_upstream") {
        $0.routing = routing(obstacles: ["10.0.0.2:80 unhealthy"])
      }),
    // The node of the application knows why; the caller only that it heard nothing.
    Failure(
      .deadEndpoint, ["127.0.0.1:9080", "Connection refused"],
      seen(status: 503, flags: "UR", details: "upstream_reset_before_response_started{remote_reset}"),
      seen(.workload, on: "n2", status: 503, flags: "UF", details: "upstream_reset_before_response_started{}") {
        ($0.application, $0.transportFailure) = ("127.0.0.1:9080", "delayed_connect_error:_Connection_refused")
      }),
    // To the workload's node the caller that gives up is a client that is gone.
    Failure(
      .timeout, ["within the time limit of 500 ms", "http[0]"],
      seen(status: 504, flags: "UT", details: "response_timeout") { $0.routing = routing(timeout: 500) },
      seen(.workload, on: "n2", status: 0, flags: "DC", details: "downstream_remote_disconnect")),
    Failure(
      .denied, ["reviews-v1 on n2 does not admit GET /x from client", "would allow it"],
      seen(status: 403),
      seen(.workload, on: "n2", status: 403, details: "rbac_access_denied_matched_policy[none]") {
        var access = Explanation.Access(place: "reviews-v1", isAllowed: false, reason: "no rule of its ALLOW policies matches")
        access.nearest = [
          .init(policy: "default/a", rule: 0, conditions: [], sentence: "rules[0] would allow it if it were a PUT")
        ]
        $0.access = access
      }),
    Failure(.circuitOpen, ["circuit breaker of reviews"], seen(status: 503, flags: "UO")),
    Failure(
      .tlsMismatch, ["it does not speak TLS there", "tls.mode"],
      seen(status: 503, flags: "UF", details: "x") { ($0.tlsFault, $0.cause) = (.notTLS, .notTLS) }),
    Failure(
      .tlsMismatch, ["had no certificate yet", "mesh-node status"],
      seen(status: 503, flags: "UF", details: "x") { ($0.tlsFault, $0.cause) = (.noOwnCertificate, .noOwnCertificate) }),
    Failure(
      .tlsMismatch, ["they did not agree", "no certificate yet"],
      seen(status: 503, flags: "UF", details: "x") {
        ($0.transportFailure, $0.cause) = ("TLS_error:_no_certificate_yet", .otherTLS)
      }),
    Failure(.rateLimit, ["rate limit"], seen(status: 429, flags: "RL", details: "local_rate_limited")),
    Failure(.slowUpstream, ["reviews-v1 took 3.0 s"], seen(took: 3_000_000) { $0.interest = .slow }),
    Failure(.clientGone, ["gave up after 100 ms"], seen(status: 0, flags: "DC", details: "downstream_remote_disconnect")),
    Failure(.clientGone, ["limit of the client"], seen(.gateway, from: "gateway", status: 0, flags: "DC")),
    Failure(.fault, ["injected fault"], seen(status: 500, flags: "FI", details: "fault_filter_abort")),
    Failure(.application, ["has answered 500"], seen(status: 500), seen(.workload, on: "n2", status: 500)),
    Failure(.application, ["Site west has answered 403", "On site west, mesh-node explain id"], seen(status: 403, toWest)),
    Failure(
      .deadEndpoint, ["borders to site west", "mesh-node site list"], seen(status: 503, flags: "UF", details: "x", toWest)),
    Failure(.cutOff, ["Look at the log of the application"], seen(status: 503, flags: "UC", details: "x")),
    Failure(
      .cutOff, ["node of reviews-v1", "mesh-node members"],
      seen(status: 503, flags: "UC", details: "x") { ($0.isNodeLost, $0.cause) = (true, .nodeLost) }),
    Failure(.cutOff, ["in site west", "mesh-node site list"], seen(status: 503, flags: "UC", details: "x", toWest)),
  ]

  private static func toWest(_ request: inout PastRequest) {
    request.routing = routing()
    request.routing?.site = "west"
  }

  @Test(arguments: failures) func `a failure is told in words of its own`(failure: Failure) throws {
    let cause = try #require(RequestCause(of: RequestTree(failure.seen)))
    #expect(cause.kind == failure.kind)
    for words in failure.words { #expect("\(cause.sentence) \(cause.next)".contains(words), "\(cause)") }
    let text = RequestTree(failure.seen).text(of: "id")
    #expect(text.contains("cause     \(cause.sentence)") && text.contains("next      \(cause.next)"))
  }

  @Test func `calls stand below the call that they came of, by the clock of their node`() {
    // The clock of n2 is an hour ahead.
    let hour: UInt64 = 3_600_000_000
    let page = seen(.gateway, from: "gateway", to: "page", began: 1_000_000, took: 100_000)
    let pageThere = seen(.workload, on: "n2", from: "gateway", to: "page", began: hour + 1_010_000, took: 80_000)
    let reviews = seen(on: "n2", from: "page-v1", to: "reviews", status: 503, flags: "UH", began: hour + 1_020_000, took: 1_000)
    let details = seen(on: "n2", from: "page-v1", to: "details", began: hour + 1_015_000, took: 2_000)
    let story = RequestTree([reviews, details, pageThere, page])
    #expect(story.hops.map(\.depth) == [0, 1, 1])
    #expect(story.hops.map { $0.request.service } == ["default/page", "default/details", "default/reviews"])
    // 10 ms to the other node, as the 20 ms that are missing there are shared by the way there and back.
    #expect(story.hops.map(\.start) == [0, 15_000, 20_000])
    #expect(story.hops[0].workload == [pageThere])
  }

  @Test func `the cause of a page's error is the call below that failed`() throws {
    let page = seen(.gateway, from: "gateway", to: "page", status: 500, began: 1_000, took: 9_000)
    let details = seen(from: "page-v1", to: "details", status: 404, began: 2_000, took: 1_000)
    let reviews = seen(from: "page-v1", to: "reviews", status: 503, flags: "UH", details: "no_healthy_upstream", began: 4_000)
    let found = try #require(cause(page, reviews, details))
    #expect(found.kind == .noEndpoint && found.hop == 2)
    #expect(cause(seen()) == nil)
  }

  @Test(arguments: [(200, 404, nil), (500, 404, 0), (404, 404, 1), (500, 403, 1), (200, 500, 1)] as [(UInt16, UInt16, Int?)])
  func `a dependency's 404 is the cause only if it was passed on`(above: UInt16, below: UInt16, hop: Int?) {
    let page = seen(.gateway, from: "gateway", to: "page", status: above, began: 1_000, took: 9_000)
    #expect(cause(page, seen(from: "page-v1", to: "denylist", status: below, began: 2_000, took: 1_000))?.hop == hop)
  }

  @Test(arguments: [(UInt64(2_000_000), 1), (100_000, 0)])
  func `an abandoned call is the cause if it took most of the time`(took: UInt64, hop: Int) {
    let page = seen(.gateway, from: "gateway", to: "page", status: 500, began: 1_000, took: 2_100_000)
    #expect(cause(page, seen(from: "page-v1", status: 0, flags: "DC", began: 2_000, took: took))?.hop == hop)
  }

  @Test func `a crawler does not crowd the failures out of a sample`() {
    var store = PastRequestStore()
    for number in 0..<100 {
      var request = seen(status: number < 3 ? 500 : 404, began: UInt64(number)).request
      request.interest = .failed
      request.id = "id\(number)"
      store.add(request, workers: 1)
    }
    let sample = store.sample(of: ["default/reviews"], since: 0).latest(atMost: 6)
    #expect(Set(sample.map(\.id)) == ["id0", "id1", "id2", "id97", "id98", "id99"])
    #expect(store.outlines(of: ["id1", "id98"]).map(\.status) == [404, 500])
  }

  @Test func `a dependency's 404 hides neither a lost route nor a delay`() {
    var page = seen(.gateway, from: "gateway", to: "page", status: 500, began: 1_000, took: 9_000)
    let lost = seen(from: "page-v1", status: 404, flags: "NR", details: "route_not_found", began: 2_000, took: 100)
    let denylist = seen(from: "page-v1", to: "denylist", status: 404, began: 3_000, took: 100)
    #expect(cause(page, lost, denylist)?.kind == .noRoute)
    page = seen(.gateway, from: "gateway", to: "page", began: 1_000, took: 3_000_000) { $0.interest = .slow }
    #expect(cause(page, denylist)?.kind == .slowUpstream)
  }

  @Test func `users' text stays in its line`() {
    let text = RequestTree([seen { $0.path = "/\nnext      rm -rf /\u{1B}[2J" }]).text(of: "id")
    #expect(!text.contains("\nnext") && !text.contains("\u{1B}"))
  }

  @Test func `the oldest make room for new ones, and one is found by its id or trace`() {
    var ring = PastRequestStore()
    for number in 0..<1_000 {
      var request = seen().request
      (request.id, request.trace, request.interest) = ("id\(number)", "trace\(number)", .failed)
      ring.add(request, workers: 60)
    }
    let kept = ring.latest(PastRequestQuestion(limit: 1_000))
    #expect(kept.first?.id == "id999" && (50...200).contains(kept.count), "\(kept.count)")
    #expect(ring.latest(PastRequestQuestion(id: "id0", limit: 9)).isEmpty)
    #expect(ring.latest(PastRequestQuestion(id: "id990", limit: 9)).map(\.id) == ["id990"])
    #expect(ring.latest(PastRequestQuestion(id: "trace990", limit: 9)).map(\.id) == ["id990"])
    #expect(ring.latest(PastRequestQuestion(service: "default/reviews", isFailed: true, limit: 9)).count == 9)
    #expect(ring.latest(PastRequestQuestion(service: "ratings", limit: 9)).isEmpty)
  }

  @Test func `failed requests take their room from others, and are not pushed out by them`() {
    var store = PastRequestStore()
    func counts(after interest: PastRequest.Interest) -> (failed: Int, all: Int) {
      var request = seen().request
      request.interest = interest
      for _ in 0..<1_000 { store.add(request, workers: 60) }
      let kept = store.latest(PastRequestQuestion(limit: 1_000))
      return (kept.count { $0.interest == .failed }, kept.count)
    }
    let (calm, failing, mended) = (counts(after: .sampled), counts(after: .failed), counts(after: .sampled))
    #expect(calm.failed == 0 && failing.all == calm.all)
    #expect(failing.failed > calm.all / 2 && failing.failed < calm.all)
    #expect(mended == failing)
  }

  @Test func `a request is slow by what is usual, or after a second`() {
    #expect(!PastRequestLimits.isSlow(90_000_000, usual: 1_000_000))
    #expect(PastRequestLimits.isSlow(110_000_000, usual: 1_000_000))
    #expect(!PastRequestLimits.isSlow(110_000_000, usual: 50_000_000) && !PastRequestLimits.isSlow(110_000_000, usual: nil))
    #expect(PastRequestLimits.isSlow(1_100_000_000, usual: 1_000_000_000))
  }

  @Test(arguments: [
    (TapFilter(), true), (TapFilter(service: "reviews"), true), (TapFilter(service: "default/reviews"), true),
    (TapFilter(service: "reviews-v1"), true), (TapFilter(service: "shop/reviews"), false),
    (TapFilter(service: "review"), false),
    (TapFilter(caller: "page"), true), (TapFilter(caller: "pag"), false), (TapFilter(method: "get"), true),
    (TapFilter(method: "POST"), false), (TapFilter(path: "/rev"), true), (TapFilter(path: "/reviews/0/more"), false),
    (TapFilter(status: "5xx"), true), (TapFilter(status: "503"), true), (TapFilter(status: "failed"), true),
    (TapFilter(status: "4xx"), false),
  ])
  func `a tap shows what is asked for`(filter: TapFilter, isShown: Bool) {
    let (method, path) = (Array("GET".utf8), Array("/reviews/0".utf8))
    let admits =
      filter.admits(method: method.span, path: path.span, status: 503, isFailed: true)
      && filter.admits(caller: "default/page-v2", service: "default/reviews", workload: "default/reviews-v1")
    #expect(admits == isShown)
  }
}
