import Primitives
import SnapshotModel
import Testing

@testable import Traffic

// Envoy, RateLimit.Action; the reference service's matching (envoyproxy/ratelimit).

private func call(_ address: [UInt8] = [203, 0, 113, 9]) -> RateLimitCall {
  RateLimitCall(
    remoteAddress: address, principal: bytes("spiffe://cluster.local/ns/default/sa/productpage"), sourceCluster: "gateway",
    destinationCluster: "outbound|9080||productpage", context: RequestContext(port: 80)
  ) { $0.map(String.init).joined(separator: ".") }
}

private func entries(_ actions: [RateLimitAction], _ request: TestRequest, _ call: RateLimitCall = call()) -> [String]? {
  RateLimitDescriptorRule(actions: actions).descriptor(of: request, call)?.entries.map {
    "\(String(decoding: $0.key, as: UTF8.self))=\(String(decoding: $0.value, as: UTF8.self))"
  }
}

private func header(_ name: String, as key: String = "key", skipIfAbsent: Bool = false) -> RateLimitAction {
  .requestHeader(name: bytes(name), key: bytes(key), skipIfAbsent: skipIfAbsent)
}

@Test func `each action gives its entry, in order`() {
  let request = TestRequest("GET", "/productpage?u=normal", authority: "bookinfo.com:80", headers: [("x-user", "jason")])
  let actions: [RateLimitAction] = [
    header(":path", as: "PATH"), header("x-user", as: "user"), .remoteAddress,
    .genericKey(key: bytes("plan"), value: bytes("free")),
    .sourceCluster, .destinationCluster, .principal(key: bytes("caller")), .maskedRemoteAddress(ipv4Bits: 20, ipv6Bits: 56),
  ]
  #expect(
    entries(actions, request) == [
      "PATH=/productpage?u=normal", "user=jason", "remote_address=203.0.113.9", "plan=free", "source_cluster=gateway",
      "destination_cluster=outbound|9080||productpage", "caller=spiffe://cluster.local/ns/default/sa/productpage",
      "masked_remote_address=203.0.112.0/20",
    ])
}

@Test func `of a repeated header the first value counts, and without one there is no descriptor`() {
  let request = TestRequest(headers: [("x-user", "a"), ("x-user", "b")])
  #expect(entries([header("x-user")], request) == ["key=a"])
  #expect(entries([.remoteAddress, header("x-plan")], request) == nil)
  #expect(entries([.remoteAddress, header("x-plan", skipIfAbsent: true)], request) == ["remote_address=203.0.113.9"])
  #expect(entries([header("x-plan", skipIfAbsent: true)], request) == nil)
  #expect(entries([.remoteAddress], request, call([])) == nil)
}

@Test func `a query parameter and dynamic metadata give entries, or a default does`() {
  var known = call()
  known.metadata = { $0 == ["token", "sub"] ? bytes("ada") : nil }
  func metadata(_ name: String, or fallback: String? = nil) -> RateLimitAction {
    .metadata(path: ["token", name], key: bytes(name), fallback: fallback.map(bytes), skipIfAbsent: false)
  }
  let request = TestRequest("GET", "/?a=1&key=2")
  let parameter = RateLimitAction.queryParameter(name: bytes("key"), key: bytes("q"), skipIfAbsent: false)
  #expect(
    entries([parameter, metadata("sub"), metadata("plan", or: "free")], request, known) == ["q=2", "sub=ada", "plan=free"])
  #expect(entries([metadata("plan")], request, known) == nil && entries([parameter], TestRequest("GET", "/")) == nil)
}

@Test func `conditions on headers hold together, or have to fail`() throws {
  let path = try FieldMatch(name: bytes(":path"), match: .regex(Pattern("/api/v1/products/[1-9]{1,2}")))
  func match(_ conditions: [RateLimitCondition], expected: Bool = true) -> RateLimitAction {
    .headerValueMatch(key: bytes("PATH"), value: bytes("api"), conditions: conditions, expected: expected)
  }
  #expect(entries([match([RateLimitCondition(path)])], TestRequest("GET", "/api/v1/products/3")) == ["PATH=api"])
  #expect(entries([match([RateLimitCondition(path)])], TestRequest("GET", "/api/v1/products/100")) == nil)
  #expect(entries([match([RateLimitCondition(path)], expected: false)], TestRequest("GET", "/")) == ["PATH=api"])
  // A header that is missing does not fulfil an inverted condition on its value, but the one that it be missing.
  let plan = FieldMatch(name: bytes("x-plan"), match: .exact(bytes("free")))
  let present = FieldMatch(name: bytes("x-plan"), match: .present)
  #expect(entries([match([RateLimitCondition(plan, isInverted: true)])], TestRequest()) == nil)
  #expect(entries([match([RateLimitCondition(present, isInverted: true)])], TestRequest()) == ["PATH=api"])
}

private func rule(_ requests: UInt32?, _ unit: RateLimit.Unit = .minute, name: String = "", replaces: [String] = [])
  -> RateLimitDomain.Rule
{ RateLimitDomain.Rule(limit: RateLimit(requests: requests, unit: unit, name: name, replaces: replaces)) }

private func entry(_ key: String, _ value: String) -> RateLimitDescriptor.Entry {
  RateLimitDescriptor.Entry(key: bytes(key), value: bytes(value))
}

private func found(_ level: RateLimitDomain.Level, _ descriptors: [RateLimitDescriptor.Entry]...) -> [UInt32?] {
  RateLimitDomain(name: "d", root: level).limits(for: descriptors.map(RateLimitDescriptor.init)).map { $0?.limit.requests }
}

@Test func `a value comes before a wildcard, and that before the key alone`() {
  var level = RateLimitDomain.Level()
  level.exact[entry("PATH", "/productpage")] = rule(1)
  level.exact[entry("PATH", "/free")] = rule(nil)
  level.wildcards = [
    .init(key: bytes("PATH"), parts: [bytes("/api/"), bytes("")], rule: rule(7), isShared: true),
    .init(key: bytes("PATH"), parts: [bytes("/a"), bytes("x"), bytes("")], rule: rule(8), isShared: false),
  ]
  level.others[bytes("PATH")] = rule(100)
  #expect(found(level, [entry("PATH", "/productpage")]) == [1])
  #expect(found(level, [entry("PATH", "/productpage?u=normal")]) == [100])
  #expect(found(level, [entry("PATH", "/api/x"), entry("PATH", "/y")], [entry("PATH", "/api/x")]) == [nil, 7])
  #expect(found(level, [entry("PATH", "/abxy")], [entry("PATH", "/free")], [entry("path", "/")]) == [8, nil, nil])
  let domain = RateLimitDomain(name: "d", root: level)
  let budgets = ["/api/a", "/api/b", "/1", "/2"].map { path in
    domain.limits(for: [RateLimitDescriptor([entry("PATH", path)])])[0]?.budget
  }
  #expect(budgets[0] == budgets[1])
  #expect(Set(budgets).count == 3)
}

@Test func `only the limit of the last entry counts, and a rule may replace another`() {
  var level = RateLimitDomain.Level()
  var user = rule(5)
  user.next.others[bytes("path")] = rule(2, name: "path")
  level.others[bytes("user")] = user
  level.others[bytes("vip")] = rule(50, replaces: ["path"])
  let nested = [entry("user", "a"), entry("path", "/")]
  #expect(found(level, nested) == [2])
  #expect(found(level, [entry("user", "a")], [entry("user", "a"), entry("other", "b")]) == [5, nil])
  #expect(found(level, nested, [entry("vip", "a")]) == [nil, 50])
}
