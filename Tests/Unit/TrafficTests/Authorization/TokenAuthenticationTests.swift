import JOSE
import Primitives
import SnapshotModel
import Testing

@testable import Traffic

/// What becomes of requests with and without tokens.
@Suite struct TokenAuthenticationTests {
  private static func rule(_ change: (inout TokenRule) -> Void = { _ in }) -> TokenRule {
    var rule = TokenRule(issuer: "a", keys: .inline(bytes(Token.keySet)))
    change(&rule)
    return rule
  }
  private static let jane = Token.text(#""iss": "a", "sub": "jane""#)

  private func answer(_ rules: [TokenRule], target: String = "/", _ fields: String...) throws -> Token.Answer {
    try Token.answer(rules, "GET \(target) HTTP/1.1\r\nhost: web\r\n" + fields.map { "\($0)\r\n" }.joined())
  }

  // MARK: Places

  @Test func `a token is found in its place, and does not go on`() throws {
    let answer = try answer([Self.rule()], "Authorization: Bearer \(Self.jane)", "Accept: a")
    #expect(answer.claims?.principal == bytes("a/jane"))
    #expect(answer.head == "GET / HTTP/1.1\r\nhost: web\r\nAccept: a\r\n\r\n")
    let query = try self.answer([Self.rule()], target: "/x?b=1&access_token=\(Self.jane)&c")
    #expect(query.claims != nil && query.head.hasPrefix("GET /x?b=1&c HTTP/1.1\r\n"))
    let alone = try self.answer([Self.rule()], target: "/x?access_token=\(Self.jane)")
    #expect(alone.claims != nil && alone.head.hasPrefix("GET /x HTTP/1.1\r\n"))
    let before = "x-envoy-original-path: /old?access_token=\(Self.jane)&c"
    let rewritten = try self.answer([Self.rule()], target: "/x?access_token=\(Self.jane)&c", before)
    #expect(rewritten.head.contains("x-envoy-original-path: /old?c\r\n"))
  }

  @Test func `places that are written replace the usual ones`() throws {
    let rule = Self.rule {
      $0.locations = [.header(name: bytes("x-token"), prefix: bytes("Value ")), .query(bytes("t")), .cookie(bytes("session"))]
    }
    for field in ["X-Token: Value \(Self.jane)", "Cookie: a=b; session=\(Self.jane); c=d"] {
      #expect(try answer([rule], field).claims != nil, "\(field.prefix(20))")
    }
    #expect(try answer([rule], target: "/?t=\(Self.jane)").claims != nil)
    let usual = try answer([rule], "Authorization: Bearer \(Self.jane)", "X-Token: \(Self.jane)", "Cookie: sessions=x")
    #expect(usual.claims == nil && usual.refusal == nil && usual.head.contains("Authorization: Bearer"))
    #expect(try answer([rule], "Cookie: session=\(Self.jane)").head.contains("session=\(Self.jane)"))
  }

  @Test func `a token is found in every form that the RFCs or Envoy allow`() throws {
    let padded = Token.text(#""iss": "a", "sub": "jane""#, isPadded: true)
    try #require(padded.contains("=."))
    let rule = Self.rule {
      $0.locations += [.header(name: bytes("x-id"), prefix: bytes("jwt")), .header(name: bytes("x-all"), prefix: [])]
      $0.locations.append(.cookie(bytes("s")))
    }
    for token in [Self.jane, padded] {
      let fields = [
        "Authorization: bearer \(token)", "Authorization: BEARER   \(token)", #"X-ID: {"a": 1, "jwt": "\#(token)"}"#,
        "X-ID: a=1,jwt=\(token),b=2", "X-All: \(token)", #"Cookie: s="\#(token)""#,
      ]
      for field in fields { #expect(try answer([rule], field).claims?.principal == bytes("a/jane"), "\(field)") }
      #expect(try answer([rule], target: "/?access_token=\(token.replacing("=", with: "%3D"))").claims != nil)
    }
    for field in ["Authorization: bearer x", "Authorization: Bearer \(Self.jane), Bearer x"] {
      #expect(try answer([rule], field).refusal?.status == 401, "\(field)")
    }
    #expect(try answer([rule], "Authorization: Bearers x").refusal == nil)
  }

  @Test func `a token that may go on goes on`() throws {
    let answer = try answer([Self.rule { $0.forwardsToken = true }], "Authorization: Bearer \(Self.jane)")
    #expect(answer.head.contains("Authorization: Bearer \(Self.jane)\r\n"))
  }

  // MARK: What is told

  @Test func `claims become fields that no client can write`() throws {
    let rule = Self.rule {
      $0.payloadField = bytes("x-payload")
      $0.claimFields = [
        ("x-sub", ["sub"]), ("x-deep", ["n", "k"]), ("x-number", ["exp"]), ("x-flag", ["f"]), ("x-list", ["l"]),
        ("x-bad", ["b"]),
      ].map { TokenRule.ClaimField(name: bytes($0.0), claim: $0.1) }
    }
    let forged = "X-Sub: admin\r\nx-deep: admin\r\nX-List: admin\r\nX-Bad: admin\r\nX-Payload: admin"
    let claims =
      #""iss": "a", "sub": "jane", "n": {"k": "v"}, "f": true, "l": ["x"], "b": "1\r\nx-admin: 1", "exp": 1800000100"#
    let told = try answer([rule], forged, "Authorization: Bearer \(Token.text(claims))").head
    let fields = ["x-sub: jane", "x-deep: v", "x-number: 1800000100", "x-flag: true", "x-list: WyJ4Il0="].map { "\($0)\r\n" }
      .joined()
    let payload: String = Base64.encode(bytes("{\(claims)}"), .url)
    #expect(told == "GET / HTTP/1.1\r\nhost: web\r\nx-payload: \(payload)\r\n\(fields)\r\n")
    #expect(try answer([rule], forged).head == "GET / HTTP/1.1\r\nhost: web\r\n\r\n")
  }

  @Test(
    arguments: [
      ("https://shop.test/tenant", "red"), ("kubernetes.io.pod.name", "web"), ("a.b", "nested"), ("a", "eyJiIjoibmVzdGVkIn0="),
      ("empty", nil), ("nothing", nil), ("a.c", nil),
    ] as [(String, String?)])
  func `a dot in a claim's name leads into an object, or belongs to the name`(claim: String, value: String?) throws {
    let claims = #"""
      "iss": "a", "https://shop.test/tenant": "red", "kubernetes.io": {"pod": {"name": "web"}}, "a": {"b": "nested"},
      "a.b": "flat", "empty": "", "nothing": null
      """#
    let rule = Self.rule { $0.claimFields = [.init(name: bytes("x"), claim: claim.split(separator: ".").map(String.init))] }
    let told = try answer([rule], "Authorization: Bearer \(Token.text(claims))").head
    #expect(told == "GET / HTTP/1.1\r\nhost: web\r\n\(value.map { "x: \($0)\r\n" } ?? "")\r\n")
  }

  @Test func `numbers and booleans match their text`() throws {
    let text = #"{"verified": true, "tenant": 42, "levels": [1, false], "nothing": null}"#
    let claims = VerifiedClaims(try JSONValue(parsing: bytes(text), limits: .init(bytes: 100, depth: 4, values: 20)))
    for (name, value) in [("verified", "true"), ("tenant", "42"), ("levels", "1"), ("levels", "false")] {
      #expect(claims.claim([name], matches: [.exact(bytes(value))]) && !claims.claim([name], matches: [.exact(bytes("4"))]))
    }
    #expect(claims.claim(["tenant"], matches: [.present]) && !claims.claim(["nothing"], matches: [.present]))
  }

  // MARK: Refusals

  @Test(arguments: [
    ("x", 401, "Jwt is not in the form of Header.Payload.Signature with two dots and 3 sections"),
    (Token.text(#""iss": "b""#), 401, "Jwt issuer is not configured"),
    (Token.text(#""iss": "a", "exp": 1700000000"#), 401, "Jwt is expired"),
    (Token.text(#""iss": "a", "nbf": 1800001000"#), 401, "Jwt not yet valid"),
    (Token.text(#""iss": "a", "aud": ["bank"]"#), 403, "Audiences in Jwt are not allowed"),
    (Token.text(#""iss": "a", "aud": "shop""#, signedBy: [1]), 401, "Jwt verification fails"),
  ])
  func `a refusal says why, as Envoy does`(token: String, status: Int, text: String) throws {
    let answer = try answer([Self.rule { $0.audiences = ["https://shop/"] }], target: "/a?b", "Authorization: Bearer \(token)")
    #expect(answer.refusal?.status == UInt16(status) && answer.refusal?.body == text)
    #expect(answer.refusal?.details == "jwt_authn_access_denied{\(text.replacing(" ", with: "_"))}")
    #expect(answer.fields == [#"www-authenticate: Bearer realm="http://web/a", error="invalid_token""#])
  }

  @Test func `where a token is required one has to be there`() throws {
    let answer = try answer([Self.rule { $0.isRequired = true }], "Accept: a")
    #expect(answer.refusal?.status == 401 && answer.refusal?.body == "Jwt is missing")
    #expect(answer.fields == [#"www-authenticate: Bearer realm="http://web/""#])
    #expect(try self.answer([Self.rule()], "Accept: a").refusal == nil)
  }

  @Test func `nothing takes the place of keys that were never fetched`() throws {
    for source in [TokenRule.KeySource.url("https://a/keys"), .discovery(issuer: "a"), .inline(bytes("{}"))] {
      let answer = try answer([Self.rule { $0.keys = source }], "Authorization: Bearer \(Self.jane)")
      #expect(answer.refusal?.body == "Jwks remote fetch is failed")
    }
  }

  @Test func `browsers ask first without a token`() throws {
    let fields = "Origin: http://a\r\nAccess-Control-Request-Method: GET\r\n"
    let rules = [Self.rule { $0.isRequired = true }]
    #expect(try Token.answer(rules, "OPTIONS / HTTP/1.1\r\nhost: web\r\n\(fields)").refusal == nil)
    #expect(try Token.answer(rules, "GET / HTTP/1.1\r\nhost: web\r\n\(fields)").refusal != nil)
  }

  // MARK: Several

  @Test func `one rule has to accept all tokens that it finds`() throws {
    let other = Token.text(#""iss": "b", "sub": "joe""#)
    let rules = [Self.rule(), Self.rule { $0.issuer = "b" }]
    func principal(_ fields: String) throws -> String? {
      text(try Token.answer(rules, "GET / HTTP/1.1\r\nhost: web\r\n\(fields)").claims?.principal)
    }
    #expect(try principal("Authorization: Bearer \(other)\r\n") == "b/joe")
    #expect(try principal("Authorization: Bearer \(Self.jane)\r\nAuthorization: Bearer \(other)\r\n") == nil)
    let expired = try answer(rules, "Authorization: Bearer \(Token.text(#""iss": "a", "exp": 1"#))")
    #expect(expired.refusal?.body == "Jwt is expired")
  }

  @Test func `each rule that requires a token needs its own`() throws {
    func rule(_ issuer: String, _ header: String, isRequired: Bool) -> TokenRule {
      Self.rule {
        ($0.issuer, $0.isRequired) = (issuer, isRequired)
        $0.locations = [.header(name: bytes(header), prefix: [])]
        $0.claimFields = [TokenRule.ClaimField(name: bytes("x-of-\(issuer)"), claim: ["sub"])]
      }
    }
    let (user, device) = ("x-user: \(Self.jane)", "x-device: \(Token.text(#""iss": "b", "sub": "phone""#))")
    let expired = "x-device: \(Token.text(#""iss": "b", "exp": 1"#))"
    let both = [rule("a", "x-user", isRequired: true), rule("b", "x-device", isRequired: true)]
    let whole = try answer(both, device, user)
    #expect(whole.claims?.principal == bytes("a/jane"))
    #expect(whole.head == "GET / HTTP/1.1\r\nhost: web\r\nx-of-a: jane\r\nx-of-b: phone\r\n\r\n")
    for one in [user, device] { #expect(try answer(both, one).refusal?.body == "Jwt is missing") }
    #expect(try answer(both, user, expired).refusal?.body == "Jwt is expired")
    let mixed = [rule("b", "x-device", isRequired: false), rule("a", "x-user", isRequired: true)]
    #expect(try answer(mixed, device).refusal?.body == "Jwt is missing")
    #expect(try answer(mixed, user, expired).refusal?.body == "Jwt is expired")
    for rules in [mixed, [rule("b", "x-user", isRequired: false), mixed[1]]] {
      #expect(try answer(rules, user).claims?.principal == bytes("a/jane"))
    }
  }

  @Test func `a signature is checked once, and times each time`() throws {
    let keys = try JSONWebKeySet(parsing: bytes(Token.keySet), allowsSecrets: true)
    let others = try JSONWebKeySet(parsing: bytes(Token.keySet), allowsSecrets: true)
    let source = TokenRule.KeySource.url("https://a/keys")
    let rule = Self.rule { $0.keys = source }
    var verified = VerifiedTokens()
    func isValid(_ keys: JSONWebKeySet, at now: UInt64 = Token.now) throws -> Bool {
      let authentication = try #require(TokenAuthentication([rule], TokenKeys(for: [rule], fetched: [source: keys])))
      var head = try Token.request("GET / HTTP/1.1\r\nhost: web\r\nAuthorization: Bearer \(Self.jane)\r\n")
      return (try? authentication.authenticate(&head, at: now, &verified)) != nil
    }
    func isKnown(to keys: JSONWebKeySet) -> Bool { verified.token(bytes(Self.jane), verifiedBy: keys) != nil }
    #expect(!isKnown(to: keys))
    #expect(try isValid(keys))
    #expect(isKnown(to: keys))
    // Other keys know nothing of what these have verified.
    #expect(!isKnown(to: others))
    #expect(try !isValid(keys, at: Token.now + 4000))
    let token = try JSONWebToken(parsing: bytes(Self.jane))
    let other = VerifiedToken(token, by: keys, spaceDelimited: [])
    for number in 0..<TrafficLimits.verifiedTokensMax { verified.insert(other, bytes("\(number)")) }
    #expect(!isKnown(to: keys))
  }

  // MARK: Routes

  @Test func `routes ask for claims`() throws {
    func match(_ claim: [String], _ match: StringMatch, isAbsent: Bool = false) -> RouteMatch {
      let field = FieldMatch(name: bytes("@request.auth.claims"), match: match, claim: claim)
      return isAbsent ? RouteMatch(withoutHeaders: [field]) : RouteMatch(headers: [field])
    }
    var context = RequestContext(port: 80)
    func holds(_ match: RouteMatch) -> Bool {
      // A client's own field is no claim.
      let request = TestRequest(headers: [("@request.auth.claims", "admin")])
      return request.withBytes { match.holds(request, context, $0) }
    }
    let group = StringMatch.exact(bytes("admin"))
    #expect(!holds(match(["group"], group)) && holds(match(["group"], group, isAbsent: true)))
    let claims = #"{"group": "admin", "a": {"b": ["x", "admin"]}, "scope": "read admin", "n": 1}"#
    let limits = JSONValue.Limits(bytes: 1000, depth: 4, values: 20)
    context.claims = VerifiedClaims(try JSONValue(parsing: bytes(claims), limits: limits))
    for claim in [["group"], ["a", "b"], ["scope"]] {
      #expect(holds(match(claim, group)) && !holds(match(claim, group, isAbsent: true)), "\(claim)")
    }
    #expect(holds(match(["group"], .prefix(bytes("ad")))) && !holds(match(["a"], .present)) && !holds(match(["n"], group)))
  }
}
