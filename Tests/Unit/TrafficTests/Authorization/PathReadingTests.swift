import HTTPCodec
import Primitives
import SnapshotModel
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import Traffic

@Suite struct PathReadingTests {
  private static let facts = PolicyAttributes(
    peer: nil, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: 80)
  private static let endless: String = "/public/%" + String(repeating: "25", count: 200) + "2f"

  private static func compiled(_ spec: String, isDryRun: Bool = false) throws -> AuthorizationPolicies {
    let text = "{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: p}, spec: {\(spec)}}"
    let objects: [MeshObject] = ChangeSet([ConfigSource(name: "test", bytes: Array(text.utf8))]).objects
    let policies: [AuthorizationCompiler.Policy] = objects.compactMap { object in
      guard case .authorizationPolicy(let spec) = object.spec else { return nil }
      return AuthorizationCompiler.Policy(key: object.key, spec: spec, isDryRun: isDryRun)
    }
    try #require(policies.count == 1)
    return AuthorizationCompiler(authorizers: [:], trustDomains: TrustDomainNames(own: "cluster.local", aliases: []))
      .compile(policies, for: .requests)
  }

  private static func rule(_ action: String, _ operation: String) -> String {
    "action: \(action), rules: [{to: [{operation: {\(operation)}}]}]"
  }

  /// Asks the index too, and the same policy as a dry run.
  private static func check(_ spec: String, allowed: [TestRequest], refused: [TestRequest]) throws {
    let (enforced, tried) = (Authorizer(try compiled(spec)), Authorizer(try compiled(spec, isDryRun: true)))
    for (request, isAllowed) in allowed.map({ ($0, true) }) + refused.map({ ($0, false) }) {
      let name: String = request.withBytes { bytes in
        var all: [UInt8] = []
        all.append(bytes)
        return String(decoding: all, as: UTF8.self)
      }
      #expect(enforced.decide(facts, request).isAllowed == isAllowed, "\(spec): \(name)")
      #expect(isAllowed || !enforced.allowsByIndex(request, from: nil), "\(spec): \(name)")
      #expect(tried.dryRun(facts, request, after: tried.decide(facts, request)).policies == [isAllowed], "\(spec): \(name)")
    }
  }

  private static func requests(_ targets: [String]) -> [TestRequest] { targets.map { TestRequest("GET", $0) } }

  private static let keptOut: [(String, [String], [String])] = [
    (
      "/admin/*", ["/", "/administrator", "/x/group%2Fproject", "/x;a//b", "/x?/admin/"],
      [
        "//admin/users", "/%2Fadmin/users", "/admin;x/users", "/Admin/users", "/x/..%5c%41dmin%2fusers", "/x/..;/ADMIN/",
        "/admin",
        endless,
      ]
    ),
    ("/Admin/users", ["/admin/users/7"], ["/admin/users", "/admin/users/", "/admin/users%2F%2F", "/admin/users;.css"]),
    ("/admin/", ["/admin/x"], ["/admin", "/ADMIN/"]), ("*.php", ["/a.phps"], ["/a.PHP", "/a.php/", "/a.php;x", "/a.ph%70"]),
    ("*/", ["/a"], ["/a/"]), ("//*", ["/", "/a"], ["//a"]), ("/a%40b", ["/a"], ["/a@b", "/a%40b"]),
    ("/users/{*}/keys", ["/users/keys", "/users/7"], ["/Users/7/KEYS/", "/users/7%2Fkeys", "/users/a%2Fb/keys"]),
    ("/users/{**}", ["/user"], ["/users", "/USERS/7"]),
  ]

  @Test(arguments: keptOut)
  func `a value that keeps requests out matches every spelling`(value: String, allowed: [String], refused: [String]) throws {
    for spec in [Self.rule("DENY", "paths: ['\(value)']"), Self.rule("ALLOW", "notPaths: ['\(value)']")] {
      try Self.check(spec, allowed: Self.requests(allowed), refused: Self.requests(refused))
    }
    let custom = Authorizer(try Self.compiled("provider: {name: a}, " + Self.rule("CUSTOM", "paths: ['\(value)']")))
    let audit = Authorizer(try Self.compiled(Self.rule("AUDIT", "paths: ['\(value)']")))
    for path in allowed + refused {
      #expect((custom.external(Self.facts, TestRequest("GET", path)) == .none) == allowed.contains(path), "\(path)")
      #expect((audit.audit(Self.facts, TestRequest("GET", path)) == nil) == allowed.contains(path), "\(path)")
    }
  }

  private static let admitted: [(String, [String], [String])] = [
    (
      "/public/*", ["/public/", "/public/group%2Fproject", "/public/A;v=1//b", "/public/a/..%2fb", "/public/caf%C3%A9"],
      ["/public/..%2fadmin/users", "/public/..;/admin", "/public/%252e%252e%5cadmin", "/Public/a", "/public", endless]
    ),
    ("*.css", ["/a.css", "/a;x/b.css"], ["/admin/users;.css", "/admin/users%3B.css"]),
    ("/users/{*}", ["/users/7", "/users/a%40b", "/users/7;v=1"], ["/users/7%2Fsecret", "/users/..;", "/users/;x"]),
    ("/alive/%2F", ["/alive/%2F"], ["/alive/", "/alive//"]), ("/*", [endless, "/..%2fa"], []),
    ("/p/a%2Fb/*", ["/p/a%2Fb/c", "/p/a%2Fb/c%2Fd"], ["/p/a/b/c", "/p/a%2Fb/..%2f..%2f..%2fadmin"]),
    ("/queues/%2F/{*}", ["/queues/%2F/a", "/queues/%2F/a%40b"], ["/queues/%2F/a%2Fb", "/queues/a"]),
  ]

  @Test(arguments: admitted)
  func `a value that admits requests has to match every reading`(value: String, allowed: [String], refused: [String]) throws {
    for spec in [Self.rule("ALLOW", "paths: ['\(value)']"), Self.rule("DENY", "notPaths: ['\(value)']")] {
      try Self.check(spec, allowed: Self.requests(allowed), refused: Self.requests(refused))
    }
  }

  @Test func `a condition on the path header is read alike, with the query`() throws {
    func condition(_ action: String, _ values: String) -> String {
      "action: \(action), rules: [{when: [{key: 'request.headers[:path]', values: [\(values)]}]}]"
    }
    try Self.check(
      condition("DENY", "/admin, '/a?debug=1'"), allowed: Self.requests(["/a", "/a?debug=10", "/x?/admin"]),
      refused: Self.requests(["//admin", "/Admin/?x", "/a?debug=1", "/A/;x?debug=1"]))
    try Self.check(
      condition("ALLOW", "'/public/*'"), allowed: Self.requests(["/public/a%2Fb?x=/../y"]),
      refused: Self.requests(["/public/..%2fadmin?x"]))
  }

  @Test(arguments: ["admin.test", "admin.test:80", "admin.test:*", "*min.test", "*min.test:80", "*min.test:*"])
  func `a host that is kept out is kept out with every port`(value: String) throws {
    func requests(_ hosts: [String]) -> [TestRequest] { hosts.map { TestRequest(authority: $0) } }
    let header = "action: DENY, rules: [{when: [{key: 'request.headers[host]', values: ['\(value)']}]}]"
    for spec in [Self.rule("DENY", "hosts: ['\(value)']"), Self.rule("ALLOW", "notHosts: ['\(value)']"), header] {
      try Self.check(
        spec, allowed: requests(["shop.test", "shop.test:80", "admin.test.org"]),
        refused: requests(["admin.test", "admin.test:8081", "ADMIN.test.:1", "admin.test."]))
    }
  }

  @Test func `an explanation names the reading that is refused`() throws {
    var access = Explanation.Access(place: "web", isAllowed: true, reason: "")
    let policies = try Self.compiled(Self.rule("ALLOW", "paths: ['*.css']"))
    access.decide(by: policies, on: InboundCall(TestRequest("GET", "/admin;.css"), Self.facts))
    #expect(!access.isAllowed && access.reason.hasSuffix("may read the path as /admin"))
    #expect(access.nearest.map(\.conditions) == [["the path were *.css"]])
  }

  private static let routes: [(RouteMatch, String, Bool)] = [
    (RouteMatch(path: .prefix(bytes("/Admin/"))), "/admin/users", true),
    (RouteMatch(path: .prefix(bytes("/admin/"))), "/admin", true),
    (RouteMatch(path: .exact(bytes("/Admin"))), "//aDMIN/", true),
    (RouteMatch(path: .prefix(bytes("/Admin/"))), "/admins", false),
    (RouteMatch(authority: .exact(bytes("reviews"))), "/", true), (RouteMatch(authority: .exact(bytes("other"))), "/", false),
  ]

  @Test(arguments: routes)
  func `an earlier route counts in any letter case, without its final slash and with any port`(
    match: RouteMatch, path: String, counts: Bool
  ) throws {
    let routes: RouteTable = table([(["reviews"], [route("first", [match]), route("rest")])])
    let head = try #require(RequestHead(bytes("GET"), bytes(path), authority: bytes("reviews:8081"), [], bodyBytes: 0))
    let own = try #require(Router.find(head, RequestContext(port: 80), in: routes)?.route)
    #expect(own.route == 1)
    #expect(OtherRoutes(of: head, on: own, in: routes, isHTTPS: false).references.map(\.route) == (counts ? [0] : []))
  }
}
