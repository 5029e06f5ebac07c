import HTTPCodec
import Primitives
import SnapshotModel
import Testing

@testable import Inspection
@testable import Traffic

/// What `explain` says of policies and tokens.
@Suite struct ExplanationAccessTests {
  // MARK: Rules

  private static func rule(
    _ policy: String, from caller: String? = nil, _ tests: AttributeTest...
  ) -> AuthorizationRule {
    AuthorizationRule(
      sources: caller.map { [[AttributeTest(.principal, any: [.exact(bytes($0))])]] } ?? [], operations: tests.map { [$0] },
      conditions: [], origin: .init(namespace: "default", policy: policy, rule: 0))
  }

  private static let productpage = "cluster.local/ns/default/sa/productpage"
  private static let get = AttributeTest(.method, any: [.exact(bytes("GET"))])

  private static func nearest(
    _ rules: [AuthorizationRule], _ request: TestRequest?, from caller: String = productpage
  ) throws -> [String] {
    var policies = AuthorizationPolicies()
    policies.allow = AuthorizationRules(rules)
    let facts = PolicyAttributes(
      peer: PeerIdentity(try SPIFFEID(parsing: "spiffe://\(caller)")), sourceAddress: [10, 0, 0, 1], remoteAddress: [],
      destinationAddress: [], destinationPort: 9080)
    #expect(!Authorizer(policies).decide(facts, request).isAllowed)
    return Authorizer(policies).nearestRules(facts, request).map(\.sentence)
  }

  @Test func `the nearest rule is the one that misses the least, and says what`() throws {
    let block = try #require(AddressBlock("192.168.0.0/16"))
    let rules = [
      Self.rule("far", from: "cluster.local/ns/default/sa/other", AttributeTest(.path, any: [.prefix(bytes("/admin"))])),
      Self.rule("details-viewer", from: Self.productpage, Self.get),
      Self.rule("inside", AttributeTest(.sourceAddress, any: [.block(block)])),
    ]
    #expect(
      try Self.nearest(rules, TestRequest("POST", "/details/0")) == [
        "rules[0] of default/details-viewer would allow it if the method were GET",
        "rules[0] of default/inside would allow it if the caller's address were 192.168.0.0/16",
        "rules[0] of default/far would allow it if the caller were cluster.local/ns/default/sa/other and the path were /admin*",
      ])
  }

  @Test func `of several operations the nearest counts, and exclusions are named`() throws {
    let open = AttributeTest(.path, any: [.prefix(bytes("/"))], none: [.exact(bytes("/secret"))])
    let wide = AttributeTest(.method, any: ["A", "B", "C", "D", "E"].map { .exact(bytes($0)) })
    let rules = [
      AuthorizationRule(
        sources: [], operations: [[Self.get, wide], [open]],
        conditions: [AttributeTest(.header(bytes("x-key")), any: [.present])],
        origin: .init(namespace: "shop", policy: "p", rule: 3))
    ]
    #expect(
      try Self.nearest(rules, TestRequest("PUT", "/secret")) == [
        "rules[3] of shop/p would allow it if the path were not /secret and the header x-key were there"
      ])
    #expect(
      try Self.nearest([Self.rule("m", wide)], TestRequest()) == [
        "rules[0] of default/m would allow it if the method were A or B or C or one of 2 more"
      ])
  }

  @Test func `a policy that allows nobody has no nearest rule`() throws {
    #expect(try Self.nearest([], TestRequest()).isEmpty)
    #expect(try Self.nearest([Self.rule("viewer", Self.get)], nil).count == 1)
  }

  // MARK: Tokens

  private static func report(_ rules: [TokenRule], _ fields: String = "") throws -> Explanation.Token? {
    var head = try Token.request("GET /x HTTP/1.1\r\nHost: web\r\n\(fields)")
    return TokenReport(&head, by: rules, TokenKeys(for: rules), at: Token.now).token
  }

  private static func accepting(_ issuer: String, _ keys: TokenRule.KeySource? = nil) -> TokenRule {
    TokenRule(
      issuer: issuer, keys: keys ?? .inline(bytes(Token.keySet)), origin: .init(namespace: "default", policy: "jwt", rule: 1))
  }

  private static func bearer(_ claims: String) -> String { "Authorization: Bearer \(Token.text(claims))\r\n" }

  @Test func `an accepted token is shown with the claims that policies can ask for`() throws {
    let token = try #require(
      try Self.report(
        [Self.accepting("me")],
        Self.bearer(#""iss": "me", "sub": "ann", "groups": ["a", "b"], "nested": {"key": "v"}, "age": 7"#)))
    #expect(token.isAccepted && token.status == nil)
    #expect(token.reasons == ["RequestAuthentication default/jwt jwtRules[1] accepts it"])
    #expect(
      token.claims == [
        "request.auth.claims[iss]": "me", "request.auth.claims[sub]": "ann", "request.auth.claims[groups]": "a, b",
        "request.auth.claims[nested][key]": "v", "request.auth.claims[age]": "7", "request.auth.claims[exp]": "1800003600",
      ])
  }

  @Test(arguments: [
    (#""iss": "me", "exp": 1799999400"#, "it has expired 600 s ago"),
    (#""iss": "me", "nbf": 1800000600"#, "it is valid in 600 s"), (#""iss": "you""#, "its issuer is 'you', not 'me'"),
  ])
  func `a refused token has a reason`(claims: String, reason: String) throws {
    let token = try #require(try Self.report([Self.accepting("me")], Self.bearer(claims)))
    #expect(!token.isAccepted && token.status == 401 && token.claims.isEmpty)
    #expect(token.reasons == ["RequestAuthentication default/jwt jwtRules[1] refuses it: \(reason)"])
  }

  @Test func `a missing key set and a missing token are told apart`() throws {
    let unfetched = Self.accepting("me", .url("https://keys.example/set"))
    let refused = try #require(try Self.report([unfetched], Self.bearer(#""iss": "me""#)))
    #expect(refused.reasons[0].hasSuffix("there has been no key set yet from https://keys.example/set"))
    let none = try #require(try Self.report([unfetched]))
    #expect(!none.isAccepted && none.status == nil)
    #expect(
      none.reasons == [
        "the request has none: it is looked for in the header authorization after 'Bearer ', the query parameter access_token"
      ])
    #expect(try Self.report([]) == nil)
  }

  // MARK: The whole answer

  @Test func `a refused request names the policy, the nearest rule and the token`() throws {
    var access = AccessPolicies()
    access.tokens = [Self.accepting("me")]
    access.requests.allow = AuthorizationRules([Self.rule("viewer", Self.get)])
    let head = try Token.request("POST /x HTTP/1.1\r\nHost: reviews\r\nContent-Length: 0\r\n\(Self.bearer(#""iss": "me""#))")
    let facts = PolicyAttributes(peer: nil, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: 80)
    let place = Explanation.Place(
      "default/reviews-v1", access, TokenKeys(for: access.tokens), InboundCall(head, facts), at: Token.now)
    let snapshot = MeshSnapshot(
      revision: 1, registryVersion: 1, settings: SnapshotSettings(cluster: "test", localNode: try NodeName("n1")), services: [],
      clusters: [cluster([endpoint(1)])], workloads: [], outbound: [], localWorkloads: [], gateways: [])
    var it = Explanation(head, RequestContext(port: 80), in: table([(["reviews"], [route("all")])]), snapshot)
    it.add([place, place])
    #expect(it.verdict.kind == .denied && it.verdict.status == 403)
    #expect(it.access?.first?.nearest.first?.conditions == ["the method were GET"])
    #expect(it.access?.first?.token?.isAccepted == true)
    let lines = it.text.split(separator: "\n").filter {
      ["access", "nearest", "token", "claim"].contains($0.prefix { $0 != " " })
    }
    #expect(
      lines == [
        "access        default/reviews-v1 denies it: no rule of its ALLOW policies matches",
        "nearest       rules[0] of default/viewer would allow it if the method were GET",
        "token         RequestAuthentication default/jwt jwtRules[1] accepts it",
        "claim         request.auth.claims[exp]: 1800003600", "claim         request.auth.claims[iss]: me",
      ])
  }
}
