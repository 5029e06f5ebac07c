import TestSupport
import Testing

extension ProcessTests {
  /// From an open mesh to one that admits what it has seen.
  @Suite struct PolicyCommands {
    private static let nothing = """
      {apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: nothing}, spec: {}}
      """

    @Test func `calls become policies that admit them and nobody else`() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n1", port: 9080)
      for node in ["n1", "n2"] { try cluster.waitUntilServed("/details/0", through: node) }

      let suggested = try cluster.command(["policy", "suggest"], node: "n2")
      #expect(suggested.status == 0 && suggested.errors.isEmpty, "\(suggested)")
      #expect(
        suggested.output.contains("app: details") && suggested.output.contains(#"paths: ["/details/{*}"]"#), "\(suggested)")
      #expect(suggested.output.contains("# n1 has recorded calls since") && suggested.output.contains("# Gateways stay open"))
      let elsewhere = try cluster.command(["policy", "suggest", "-n", "shop"], node: "n1")
      #expect(elsewhere.output.contains("No call to a workload was seen"), "\(elsewhere)")

      let file = "\(cluster.directory)/policies.yaml"
      try write(suggested.output, to: file)
      let checked = try cluster.command(["policy", "check", "-f", file], node: "n2")
      #expect(checked.status == 0 && checked.output.hasPrefix("0 of "), "\(checked)")
      let closed = try cluster.command(["policy", "check", "-f", "-"], input: Self.nothing)
      #expect(closed.status == 79 && closed.output.contains("/details/{*}"), "\(closed)")
      let foreseen = try cluster.command(["apply", "--dry-run", "-f", "-"], input: Self.nothing)
      #expect(foreseen.status == 0 && !foreseen.output.contains("recorded calls"), "\(foreseen)")
      #expect(foreseen.errors.contains("this change would refuse") && foreseen.errors.contains("/details/{*}"), "\(foreseen)")
      let wide = "\(cluster.directory)/utf-16.yaml"
      try save(([0xFEFF] + Self.nothing.utf16).flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }, to: wide)
      #expect(try cluster.command(["apply", "--dry-run", "-f", wide]).errors.contains("this change would refuse"))
      try Self.allowCallers(cluster)

      let tried = try cluster.command(["policy", "suggest", "--dry-run"], node: "n1").output
      #expect(tried.contains("istio.io/dry-run"))
      #expect(try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: tried).status == 0)
      #expect(try cluster.get("/details", through: "n1").status != 403)

      #expect(try cluster.command(["apply", "--wait", "-f", file], node: "n1").status == 0)
      for node in ["n1", "n2"] { #expect(try cluster.get("/details/7", through: node).status == 200) }
      #expect(try cluster.get("/details", through: "n1").status == 403)
      let latest = try cluster.command(["explain", "--latest"], node: "n2").output
      #expect(latest.contains(#/istio-system/istio-ingressgateway +default/details +denied /#), "\(latest)")
      try eventually("top to name the refusal") {
        try cluster.command(["top"], node: "n2").output.contains(
          "No ALLOW rule admits calls from istio-system/istio-ingressgateway")
      }

      let stranger = ["explain", "--as", "default/bookinfo-ratings", "http://details:9080/details/0"]
      let explained = try cluster.command(stranger, node: "n1").output
      #expect(explained.contains("denied by default/details-v1"), "\(explained)")
      #expect(explained.contains("would allow it if the caller were cluster.local/ns/"), "\(explained)")

      // details runs on n1.
      let connection = try cluster.command(["explain", "--from", "details", "tcp://details:9080"], node: "n2")
      #expect(connection.output.hasPrefix("a connection to details, port 9080\n"), "\(connection)")
      #expect(connection.output.contains("verdict       denied by default/details-v1"), "\(connection)")
      let qualified = try cluster.command(["explain", "--from", "default/details", "tcp://details:9080"], node: "n2")
      #expect(qualified.status == 0, "\(qualified)")
      let portless = try cluster.command(["explain", "--from", "details", "tcp://details"], node: "n2")
      #expect(portless.status == 1 && portless.errors.contains("say which port"), "\(portless)")
    }

    /// Leaves details without a policy.
    private static func allowCallers(_ cluster: TestCluster) throws {
      func allow(_ words: String...) throws -> (status: Int32, output: String, errors: String) {
        let result = try cluster.command(["policy", "allow"] + words, node: "n2")
        return (result.status, result.output, result.errors)
      }
      let planned = try allow("shop/batch", "details", "--dry-run")
      #expect(planned.output.contains("cluster.local/ns/shop/sa/batch") && !planned.output.contains("revision"), "\(planned)")
      #expect(planned.errors.contains("first ALLOW policy of details") && planned.errors.contains("would refuse"), "\(planned)")
      #expect(try cluster.get("/details/0", through: "n1").status == 200)
      let half = try allow("default/operator", "--everywhere", "--dry-run")
      #expect(half.status == 0 && !half.errors.contains("would refuse"), "\(half)")

      #expect(try allow("shop/batch", "details").output.contains("authorizationpolicy/allow-details created"))
      #expect(try cluster.get("/details/0", through: "n1").status == 403)
      let added = try allow("istio-ingressgateway", "details")
      #expect(added.output.contains("sa/batch") && added.output.contains("ns/istio-system") && added.errors.isEmpty, "\(added)")
      #expect(try cluster.get("/details/0", through: "n1").status == 200)

      let removed = try allow("shop/batch", "istio-ingressgateway", "details", "--remove")
      #expect(removed.errors.contains("admits nobody now") && removed.errors.contains("this change refuses"), "\(removed)")
      #expect(try cluster.get("/details/0", through: "n1").status == 403)
      #expect(try allow("shop/batch", "details", "--remove").errors.contains("has no rule for"))
      #expect(try allow("shop/batch", "detials").errors.contains("did you mean 'details'?"))
      #expect(try cluster.command(["delete", "--wait", "authorizationpolicy", "allow-details"]).status == 0)
    }

    @Test func `a token on the command line is explained and logged nowhere`() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n1", port: 9080)
      let rules = """
        apiVersion: security.istio.io/v1
        kind: RequestAuthentication
        metadata: {name: jwt}
        spec: {selector: {matchLabels: {app: details}}, jwtRules: [{issuer: me, jwks: '{"keys": []}'}]}
        """
      #expect(try cluster.command(["apply", "--wait", "-f", "-"], input: rules).status == 0)
      // {"alg":"RS256"}.{"iss":"you","exp":9999999999}.…
      let token = "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJ5b3UiLCJleHAiOjk5OTk5OTk5OTl9.c2VjcmV0"
      let question = ["explain", "--as", "details", "http://details:9080/details/0", "--token"]
      let direct = try cluster.command(question + [token], node: "n1")
      #expect(direct.output.contains("jwtRules[0] refuses it: its issuer is 'you', not 'me'"), "\(direct)")
      let read = try cluster.command(question + ["@-"], node: "n1", input: token + "\n")
      #expect(read.output == direct.output)
      for log in ["n1", "details-v1@n1"] { #expect(!cluster.log(log).contains("eyJhbGci")) }
    }
  }
}
