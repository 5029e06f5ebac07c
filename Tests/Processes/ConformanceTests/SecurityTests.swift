import FoundationEssentials
import Glibc
import HTTPCodec
import Nodes
import TestSupport
import Testing

/// Istio's tasks about security, as its pages have them, with Bookinfo.
@Suite(
  .serialized, .enabled(if: LongTests.areWanted, "\(LongTests.hint)"),
  .enabled(if: Conformance.obstacle == nil, "\(Conformance.obstacle ?? "")"), RunningMesh())
@BlockingThread
struct SecurityTests {
  let mesh: BookinfoMesh

  init() throws { mesh = try #require(RunningMesh.current) }

  private static func viewer(of service: String, by caller: String? = nil) -> String {
    let from = caller.map { "from: [{source: {principals: [cluster.local/ns/default/sa/bookinfo-\($0)]}}], " } ?? ""
    return """
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: {name: \(service)-viewer, namespace: default}
      spec: {selector: {matchLabels: {app: \(service)}}, action: ALLOW, rules: [{\(from)to: [{operation: {methods: [GET]}}]}]}
      """
  }

  private func apply(_ text: String) throws {
    let path = "\(mesh.directory)/policy.yaml"
    try Data(text.utf8).write(to: URL(fileURLWithPath: path))
    _ = try mesh.command(["apply", "--wait", "-f", path])
  }

  @Test func `who may call whom is allowed step by step`() throws {
    try mesh.use()
    defer { _ = try? mesh.command(["delete", "authorizationpolicy", "--all", "--wait"]) }
    try apply(
      "{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: allow-nothing, namespace: default}, spec: {}}"
    )
    let visitor = mesh.visitor()
    let denied = try visitor.get("/productpage")
    #expect(denied.status == 403 && denied.text == "RBAC: access denied")
    try eventually("the access log to say why") { !mesh.accessLog(1, "rbac_access_denied_matched_policy[none]").isEmpty }

    try apply(Self.viewer(of: "productpage"))
    var page = try visitor.get("/productpage")
    #expect(page.status == 200)
    #expect(page.text.contains("Error fetching product details") && page.text.contains("Error fetching product reviews"))

    try apply(Self.viewer(of: "details", by: "productpage"))
    try apply(Self.viewer(of: "reviews", by: "productpage"))
    page = try visitor.get("/productpage")
    #expect(!page.text.contains("Error fetching"))
    #expect(try visitor.get("/api/v1/products/0/ratings").status != 200, "only reviews may call ratings")

    let question = ["explain", "--from", "productpage", "http://ratings:9080/ratings/0"]
    #expect(try mesh.command(question).contains("denied by default/ratings-v1"))
    try apply(Self.viewer(of: "ratings", by: "productpage"))
    #expect(try visitor.get("/api/v1/products/0/ratings").status == 200)
    #expect(try mesh.command(question).contains("default/ratings-viewer rules[0]"))
  }

  @Test(.enabled(if: TokenIssuer.python != nil, "no Python with authlib"))
  func `the gateway verifies tokens and routes by their claims`() throws {
    try mesh.use()
    let issuer = try TokenIssuer(directory: mesh.directory)
    defer {
      issuer.stop()
      _ = try? mesh.command(["delete", "-n", "istio-system", "requestauthentication,authorizationpolicy", "--all", "--wait"])
      _ = try? mesh.command(["delete", "virtualservice", "members", "--wait"])
    }
    try apply(
      """
      apiVersion: security.istio.io/v1
      kind: RequestAuthentication
      metadata: {name: ingress-jwt, namespace: istio-system}
      spec: {selector: {matchLabels: {istio: ingressgateway}}, jwtRules: [{issuer: "\(issuer.url)"}]}
      """)
    let visitor = mesh.visitor()
    func status(_ path: String, _ token: String? = nil) throws -> Int {
      try visitor.get(path, headers: token.map { [HTTPField("authorization", "Bearer \($0)")] } ?? []).status
    }
    let (jo, member) = (try issuer.token(for: "jo"), try issuer.token(for: "kim", groups: "readers,members"))
    try eventually("the node to fetch the issuer's keys") { try status("/productpage", jo) == 200 }
    #expect(try status("/productpage") == 200, "a RequestAuthentication does not ask for a token")
    #expect(try status("/productpage", "deadbeef") == 401)

    try apply(
      """
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: {name: frontend-ingress, namespace: istio-system}
      spec:
        selector: {matchLabels: {istio: ingressgateway}}
        action: DENY
        rules: [{from: [{source: {notRequestPrincipals: ["*"]}}], to: [{operation: {paths: [/productpage]}}]}]
      """)
    #expect(try status("/productpage") == 403)
    #expect(try status("/api/v1/products") == 200, "only one path asks for a token")
    #expect(try status("/productpage", jo) == 200)

    try apply(
      """
      apiVersion: networking.istio.io/v1
      kind: VirtualService
      metadata: {name: members, namespace: default}
      spec:
        hosts: [members.example]
        gateways: [bookinfo-gateway]
        http:
        - match: [{uri: {prefix: /productpage}, headers: {"@request.auth.claims.groups": {exact: members}}}]
          route: [{destination: {host: productpage, port: {number: 9080}}}]
      """)
    visitor.host = "members.example"
    #expect(try status("/productpage", member) == 200)
    #expect(try status("/productpage", jo) == 404)
  }

  @Test(.enabled(if: PythonPeer.interpreter() != nil, "no Python"))
  func `connections are allowed by port`() throws {
    try mesh.use()
    defer { _ = try? mesh.command(["delete", "authorizationpolicy", "--all", "--wait"]) }
    let server = [PythonPeer.interpreter() ?? "", PythonPeer.script("origins"), "hello", mesh.address(3), "9000"]
    let echo = try mesh.run("tcp-echo", node: 3, ["--port", "tcp=9000", "--port", "tcp-other=9001"], server)
    let forwards = ["--forward", "9000=tcp-echo:9000", "--forward", "9001=tcp-echo:9001"]
    let caller = try mesh.run(
      "sleep", node: 2, ["--port", "9002"] + forwards, server.dropLast(2) + [mesh.address(2), "9002"])
    defer { for process in [echo, caller] { process.signal(SIGTERM) } }
    func greetings() throws -> [Bool] {
      try [UInt16(9000), 9001].map { port in
        let client = try RawClient(mesh.address(2), port)
        client.send("port \(port)\n")
        return client.receive() == Array("hello port \(port)\n".utf8)
      }
    }
    try eventually("both ports to be reached") { try greetings() == [true, true] }
    func policy(_ action: String, _ operation: String) throws {
      try apply(
        """
        apiVersion: security.istio.io/v1
        kind: AuthorizationPolicy
        metadata: {name: tcp-policy, namespace: default}
        spec: {selector: {matchLabels: {app: tcp-echo}}, action: \(action), rules: [{to: [{operation: {\(operation)}}]}]}
        """)
    }
    try policy("ALLOW", "ports: ['9000']")
    #expect(try greetings() == [true, false])
    try policy("ALLOW", "methods: [GET], ports: ['9000']")
    #expect(try greetings() == [false, false], "a connection has no method")
    try policy("DENY", "methods: [GET]")
    #expect(try greetings() == [false, false])
    try policy("DENY", "methods: [GET], ports: ['9000']")
    #expect(try greetings() == [false, true])
  }

  @Test func `mutual TLS is demanded under traffic without a failed request`() throws {
    try mesh.use()
    defer {
      _ = try? mesh.command(["delete", "sidecar", "details", "--wait"])
      _ = try? mesh.command(["delete", "-n", "istio-system", "peerauthentication", "default", "--wait"])
    }
    // A port in plain text for those who are not in the mesh yet.
    try apply(
      """
      apiVersion: networking.istio.io/v1
      kind: Sidecar
      metadata: {name: details, namespace: default}
      spec:
        workloadSelector: {labels: {app: details}}
        ingress: [{captureMode: NONE, port: {number: 9180, protocol: HTTP, name: http}, defaultEndpoint: "0.0.0.0:9081"}]
      """)
    func outsider() throws -> Int { try mesh.visitor(port: 9180).get("/details/0").status }
    try eventually("the workload's port to be open") { try outsider() == 200 }
    let traffic = LightTraffic(to: mesh.address(1), "/productpage")
    try traffic.waitForSuccesses(10)
    for mode in ["PERMISSIVE", "STRICT"] {
      try apply(
        """
        apiVersion: security.istio.io/v1
        kind: PeerAuthentication
        metadata: {name: default, namespace: istio-system}
        spec: {mtls: {mode: \(mode)}}
        """)
      try traffic.waitForSuccesses(20)
      #expect((try? outsider()) == (mode == "STRICT" ? nil : 200))
    }
    #expect(traffic.stop().failures == [])
  }
}
