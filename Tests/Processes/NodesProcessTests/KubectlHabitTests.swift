import Glibc
import Nodes
import Primitives
import TestSupport
import Testing

extension ProcessTests {
  /// What kubectl's users write without thinking.
  @Suite struct KubectlHabits {
    @Test func severalKindsFoldersAndAnalysisOfWhatIsLive() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try severalKinds(cluster)
      try folders(cluster)
      try sameNameInTwoGroups(cluster)
      try analysis(cluster)
      try secrets(cluster)
    }

    private static let pair = """
      apiVersion: networking.istio.io/v1
      kind: DestinationRule
      metadata: {name: pair, labels: {team: web}}
      spec: {host: pair.example.com}
      ---
      apiVersion: networking.istio.io/v1
      kind: ServiceEntry
      metadata: {name: pair, labels: {team: web}}
      spec: {hosts: [pair.example.com], ports: [{number: 80, name: http, protocol: HTTP}], resolution: DNS}
      """

    private func apply(_ cluster: TestCluster, _ text: String) throws {
      let result = try cluster.command(["apply", "-f", "-"], input: text)
      #expect(result.status == 0, "\(result)")
    }

    private func severalKinds(_ cluster: TestCluster) throws {
      try apply(cluster, Self.pair)
      let both = try cluster.command(["get", "dr/pair", "se/pair", "-o", "name"])
      #expect(both.output == "destinationrule/pair\nserviceentry/pair\n", "\(both)")
      #expect(try cluster.command(["get", "dr,se", "pair", "-o", "name"]).output == both.output)
      let missing = try cluster.command(["get", "dr/pair", "se/none", "-o", "name"])
      #expect(missing.status == 1 && missing.output == "destinationrule/pair\n", "\(missing)")
      #expect(missing.errors.contains("there is no se 'none' in namespace default"), "\(missing)")
      #expect(try cluster.command(["get", "dr/pair", "pair"]).status == 2)
      let misspelt = try cluster.command(["get", "destinationrul"])
      #expect(misspelt.errors.contains("did you mean 'destinationrule'?"), "\(misspelt)")
      #expect(
        try cluster.command(["delete", "dr,se", "-l", "team=web", "--dry-run"]).output.contains("serviceentry/pair deleted"))
      #expect(try cluster.command(["delete", "dr,se", "pair"]).status == 0)
      #expect(try cluster.command(["get", "dr,se", "-l", "team=web", "-o", "name"]).output == "")
    }

    private func folders(_ cluster: TestCluster) throws {
      let folder = cluster.directory + "/tree"
      for path in [folder, "\(folder)/inside"] { #expect(mkdir(path, 0o700) == 0) }
      try write(Self.pair, to: "\(folder)/inside/pair.YAML")
      #expect(try cluster.command(["apply", "-f", folder]).errors.contains("no *.yaml"))
      #expect(try cluster.command(["apply", "-R", "-f", folder]).status == 0)
      #expect(try cluster.command(["delete", "-R", "-f", folder]).status == 0)
    }

    /// `-o name` gives names that mean the same object again.
    private func sameNameInTwoGroups(_ cluster: TestCluster) throws {
      let gateways = """
        apiVersion: gateway.networking.k8s.io/v1
        kind: Gateway
        metadata: {name: edge}
        spec: {gatewayClassName: istio, listeners: [{name: a, port: 18999, protocol: HTTP}]}
        ---
        apiVersion: networking.istio.io/v1
        kind: Gateway
        metadata: {name: edge}
        spec: {selector: {no: body}, servers: [{port: {number: 80, name: a, protocol: HTTP}, hosts: ['*']}]}
        ---
        apiVersion: v1
        kind: Namespace
        metadata: {name: far}
        """
      let applied = try cluster.command(["apply", "-f", "-"], input: gateways)
      #expect(applied.output.contains("namespace/far created\n"), "\(applied)")
      let names = try cluster.command(["get", "gtw/edge", "gw/edge", "-o", "name"]).output
      #expect(names == "gateway.gateway.networking.k8s.io/edge\ngateway/edge\n")
      for name in names.split(separator: "\n") {
        #expect(try cluster.command(["delete", String(name)]).output.contains("\(name) deleted"))
      }
      #expect(try cluster.command(["delete", "ns", "far"]).status == 0)
    }

    private func analysis(_ cluster: TestCluster) throws {
      let policy = """
        apiVersion: networking.istio.io/v1beta1
        kind: ProxyConfig
        metadata: {name: threads}
        spec: {concurrency: 2}
        ---
        apiVersion: networking.istio.io/v1
        kind: Gateway
        metadata: {name: edge}
        spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 18998, name: a, protocol: HTTP}, hosts: ['*']}]}
        """
      try apply(cluster, policy)
      let live = try cluster.command(["analyze"])
      #expect(live.output.contains("[MESH0001] (ProxyConfig default/threads live"), "\(live)")
      #expect(!live.output.contains("IST0162"), "\(live)")
      let both = try cluster.command(["analyze", "--live", "-f", "-"], input: policy)
      #expect(both.output.components("MESH0001") == 1 && !both.output.contains("IST0145"), "\(both)")
      #expect(try cluster.command(["analyze", "-n", "other"]).output.contains("No validation issues"))
      #expect(try cluster.command(["analyze", "-A"]).output.contains("MESH0001"))
      #expect(try cluster.command(["delete", "-f", "-"], input: policy).status == 0)
    }

    /// Values are never printed, so a document with the expected ones has to change nothing.
    @Test(.enabled(if: Installed.openssl, "openssl is missing")) func createdSecrets() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      func create(_ line: String) throws -> TestCluster.CommandResult {
        try cluster.command(["secret", "create"] + line.replacing("DIR", with: cluster.directory).words)
      }
      func expectStored(_ name: String, type: String, _ values: [String: String]) throws {
        let data = values.map { "\($0): '\(Base64.encode(Array($1.utf8)))'" }.joined(separator: ", ")
        let document = "apiVersion: v1\nkind: Secret\nmetadata: {name: \(name)}\ntype: \(type)\ndata: {\(data)}\n"
        let result = try cluster.command(["apply", "-f", "-"], input: document)
        #expect(result.output.contains("secret/\(name) unchanged"), "\(result)")
      }
      let saved = "\u{FEFF}kim:x\r\n\u{0} \n"
      try write(saved, to: "\(cluster.directory)/users")
      #expect(try create("generic a --from-file DIR/users --from-file .htpasswd=DIR/users --from-literal k=v=w,x").status == 0)
      try expectStored("a", type: "Opaque", ["users": saved, ".htpasswd": saved, "k": "v=w,x"])
      #expect(try create("generic a --from-literal k=").errors.contains("already exists; add --replace"))
      #expect(try create("generic a --from-literal k= --replace").status == 0)
      try expectStored("a", type: "Opaque", ["k": ""])

      for name in ["one", "other"] {
        let line = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -keyout S.key -out S.crt"
        try #require(RunningProcess(line.replacing("S.", with: "\(cluster.directory)/\(name).").words).ended() == 0)
      }
      let (chain, key) = (text(of: "\(cluster.directory)/one.crt"), text(of: "\(cluster.directory)/one.key"))
      try write("\u{FEFF}" + (key + chain).replacing("\n", with: "\r\n"), to: "\(cluster.directory)/both.pem")
      #expect(try create("tls b --cert DIR/one.crt --key DIR/other.key").errors.contains("does not belong to the first"))
      #expect(try create("tls b --cert DIR/one.key --key DIR/one.crt").errors.contains("--cert takes certificates in PEM"))
      #expect(try create("tls b --cert DIR/both.pem --key DIR/both.pem").status == 0)
      try expectStored("b", type: "kubernetes.io/tls", ["tls.crt": chain, "tls.key": key])
    }

    /// What is printed without the Secrets applies where they are not.
    private func secrets(_ cluster: TestCluster) throws {
      let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: hidden}\nstringData: {password: hunter2}\n---\n"
      let rule = TestConfiguration.rule("plain")
      try apply(cluster, secret + rule)
      let whole = try cluster.command(["cluster", "export"]).output
      let rest = try cluster.command(["cluster", "export", "--without-secrets"]).output
      #expect(whole.contains("kind: Secret") && !whole.contains("hunter2") && !rest.contains("kind: Secret"))
      #expect(try cluster.command(["delete", "-f", "-"], input: secret + rule).status == 0)
      let refused = try cluster.command(["apply", "-f", "-"], input: whole)
      #expect(refused.status == 1 && refused.errors.contains("were left out when this was printed"), "\(refused)")
      try apply(cluster, rest)
      #expect(try cluster.command(["cluster", "export"]).output == rest)
    }
  }
}

extension String {
  /// How often another stands in it.
  fileprivate func components(_ other: String) -> Int { ranges(of: other).count }
}
