import FoundationEssentials
import Glibc
import MeshObjects
import TestSupport
import Testing

@testable import Admin

extension ProcessTests {
  /// Requests that have been, those that pass, and a report, as people ask for them.
  @Suite struct RequestCommands {
    @Test func `a failure is explained by its id from whichever node, and passes in the tap`() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n2", port: 9080)
      try cluster.waitUntilServed("/details/0", through: "n1")
      #expect(try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: Self.closed).status == 0)

      let answer = try cluster.get("/details/0?password=secret", through: "n1")
      let id = try #require(answer.headers["x-request-id"], "\(answer)")
      for node in ["n1", "n2"] {
        let explained = try cluster.command(["explain", id], node: node)
        #expect(explained.status == 0 && explained.errors.isEmpty, "\(explained)")
        #expect(explained.output.contains("details-v1 on n2 does not admit GET /details/0"), "\(explained)")
        #expect(explained.output.contains("AuthorizationPolicy") && !explained.output.contains("secret"))
      }
      let listed = try cluster.command(["explain", "--latest"], node: "n2")
      #expect(listed.output.split(separator: "\n").count { $0.contains(id) } == 1, "\(listed)")
      let unknown = try cluster.command(["explain", "00000000-0000-4000-8000-000000000000"], node: "n1")
      #expect(unknown.status == 1 && unknown.errors.contains("no node has kept a request"), "\(unknown)")

      let log = "\(cluster.directory)/tap.log"
      let tap = try RunningProcess(
        [Programs.meshNode, "tap", "--service", "details", "--status", "403", "--count", "1", "-o", "json"]
          + ["--config", cluster.clusterFile, "--node", "n2"], log: log)
      try eventually("a refused request to be shown") {
        _ = try cluster.get("/details/1", through: "n1")
        return !tap.isRunning
      }
      let line = try JSONDecoder().decode(RequestLine.self, from: Data(text(of: log).utf8))
      #expect(line.node == "n1" && line.path == "/details/1" && line.status == 403, "\(line)")
    }

    private static let closed = """
      {apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: closed},
       spec: {selector: {matchLabels: {app: details}}}}
      """

    @Test func `a report has what all nodes know, and no secret`() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      #expect(try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: Self.secrets).status == 0)
      let archive = "\(cluster.directory)/report.tar.gz"
      let written = try cluster.command(["diagnose", archive], node: "n1")
      #expect(written.status == 0 && written.output.contains("2 of 2 nodes"), "\(written)")
      let unpacked = try RunningProcess(
        ["tar", "-xzf", archive, "-C", cluster.directory, "--strip-components=1"], log: "\(cluster.directory)/tar.log")
      _ = try unpacked.ended()
      func contents(_ name: String) -> String { text(of: "\(cluster.directory)/\(name)") }
      #expect(contents("objects.yaml").contains("kind: Secret") && contents("objects.yaml").contains(Redaction.mark))
      #expect(contents("missing.txt") == "nothing is missing\n")
      for node in ["n1", "n2"] {
        #expect(contents("\(node)/status.yaml").contains("node: \(node)"))
        #expect(contents("\(node)/metrics.txt").contains("mesh_members_alive 2"))
        #expect(contents("\(node)/log.txt").contains("runs at"))
      }
      let bytes = try #require(FileManager.default.contents(atPath: archive))
      #expect(bytes.count < 1 << 20)
      for file in ["objects.yaml", "history.yaml", "n1/log.txt", "n1/routes.yaml", "n2/routes.yaml"] {
        #expect(!contents(file).isEmpty && !contents(file).contains("hunter2"), "\(file)")
        #expect(!contents(file).contains("aHVudGVyMg"), "\(file)")
      }
    }

    private static let secrets = """
      {apiVersion: v1, kind: Secret, metadata: {name: door}, data: {password: aHVudGVyMg==}}
      ---
      apiVersion: networking.istio.io/v1
      kind: VirtualService
      metadata: {name: outside}
      spec:
        hosts: [outside.example]
        http:
          - route: [{destination: {host: details}}]
            headers: {request: {set: {authorization: "Basic hunter2", x-plain: hunter2}}}
            match: [{headers: {x-door: {exact: hunter2}}, queryParams: {k: {prefix: hunter2}}}]
      """
  }
}

@Suite("What a report leaves out") struct RedactionTests {
  @Test(arguments: [
    ("authorization: Bearer abc", "authorization: Bearer (removed)"),
    (#"{"token":"x1","a":"b"}"#, #"{"token":"(removed)","a":"b"}"#),
    ("GET /a?password=x1&b=2 took 3 ms", "GET /a?password=(removed)&b=(removed) took 3 ms"),
    ("from https://h/k?sv=1&sig=x1: no answer", "from https://h/k?sv=(removed)&sig=(removed) no answer"),
    ("at https://x1@host/path", "at https://(removed)@host/path"),
    ("at https://me:x1@host/path", "at https://(removed)@host/path"), ("with eyJhbGci.eyJpc3Mi.c2Vj now", "with (removed) now"),
    ("-----BEGIN PRIVATE KEY-----\nx1\n-----END PRIVATE KEY-----\nrest", "(removed)\nrest"),
    ("node n1 runs at 127.0.0.1, revision: 7", "node n1 runs at 127.0.0.1, revision: 7"),
  ])
  func `secrets in texts are removed, and nothing else`(text: String, expected: String) {
    #expect(Redaction.hidden(text) == expected)
  }

  @Test func `values of objects are left out unless they are known to be harmless`() throws {
    let text = """
      {kind: RequestAuthentication, spec: {jwtRules: [{issuer: kept, jwks: '{"keys":[{"kty":"oct","k":"x1"}]}'},
        {jwksUri: 'https://kept/keys?X-Amz-Signature=x1'}]}}
      ---
      {kind: VirtualService, metadata: {name: kept, annotations: {note: x1}}, spec: {http: [{
        match: [{uri: {prefix: /kept}, headers: {x-a: {exact: x1}, uri: {exact: x1}}, queryParams: {path: {regex: x1}}}],
        headers: {request: {set: {name: x1, host: x1}}}, directResponse: {body: {string: x1}}}]}}
      ---
      {kind: HTTPRoute, spec: {rules: [{matches: [{path: {value: /kept}, headers: [{name: kept, value: x1}]}],
        filters: [{requestHeaderModifier: {set: [{name: kept, value: x1}]}}]}]}}
      ---
      {kind: AuthorizationPolicy, spec: {rules: [{when: [{key: 'request.headers[x-b]', values: [x1], notValues: [x1]},
        {key: source.namespace, values: [kept]}]}]}}
      ---
      {kind: WasmPlugin, spec: {url: 'oci://kept/a', pluginConfig: {name: x1, pin: 4711, users: [x1]},
        vmConfig: {env: [{name: kept, value: x1}]}}}
      ---
      {kind: EnvoyFilter, spec: {configPatches: [{patch: {value: {name: kept, typed_config: {inlineCode: x1, path: x1}}}}]}}
      ---
      {kind: ConfigMap, data: {other: x1, mesh: 'extensionProviders: [{name: kept, a: {headers: [{name: b, value: x1}]}}]'}}
      """
    let shown = YAMLParser.parse(Array(text.utf8)).documents.map { ObjectRedaction.hidden($0).yaml }.joined()
    #expect(!shown.contains("x1") && !shown.contains("4711"), "\(shown)")
    #expect(shown.split(separator: "kept").count == text.split(separator: "kept").count, "\(shown)")
  }

  @Test func `values under names of secrets are removed wherever they stand`() throws {
    let text = """
      set: {Authorization: x1, x-plain: kept}
      headers: {authorization: {exact: x1}}
      list: [{name: x-api-key, value: x1}, {name: x-user, value: kept}]
      credentialName: kept
      secretRef: {name: kept}
      """
    let document = try #require(YAMLParser.parse(Array(text.utf8)).documents.first)
    let shown = Redaction.hidden(document).yaml
    #expect(!shown.contains("x1") && shown.split(separator: "kept").count == 5, "\(shown)")
  }
}
