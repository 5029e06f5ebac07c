import NodeSetup
import TestSupport
import Testing

extension ProcessTests {
  @Suite struct CommandLineUse {
    struct Mistake: Sendable, CustomTestStringConvertible {
      let testDescription: String
      let text: String
      let answer: String
    }

    static let mistakes = [
      Mistake(
        testDescription: "syntax", text: "{\n  \"cluster\": \"x\",\n  \"nodes\": [ { \"name\": \"n1\"\n}",
        answer: "cluster.json:5:1: did not find expected ',' or ']'"),
      Mistake(
        testDescription: "unknown key",
        text: "{\n  \"cluster\": \"x\",\n  \"voter\": 3,\n  \"nodes\": [ { \"name\": \"n1\", \"address\": \"127.0.0.1\" } ]\n}",
        answer: "cluster.json:3:"),
      Mistake(
        testDescription: "duplicate node",
        text: """
          { "cluster": "x", "nodes": [
            { "name": "n1", "address": "127.0.0.1" },
            { "name": "n1", "address": "127.0.0.2" } ] }
          """, answer: "cluster.json:3: node name 'n1' is already used in line 2"),
      Mistake(
        testDescription: "bad address",
        text: "{ \"cluster\": \"x\", \"nodes\": [ { \"name\": \"n1\",\n  \"address\": \"127.0.0.256\" } ] }",
        answer: "cluster.json:2:14: address: '127.0.0.256' is not an IPv4 address"),
      Mistake(
        testDescription: "data directory without its placeholder",
        text: """
          { "cluster": "x", "dataDirectory": ".mesh",
            "nodes": [ { "name": "n1", "address": "127.0.0.1" } ] }
          """, answer: "cluster.json:1:36: dataDirectory: must contain {node}"),
      Mistake(testDescription: "no nodes", text: "{ \"cluster\": \"x\", \"nodes\": [] }", answer: "name at least one node"),
      Mistake(testDescription: "empty", text: "", answer: "cluster.json"),
    ]

    @Test(arguments: mistakes) func aMistakeInTheClusterFileIsNamedWithItsPlace(mistake: Mistake) throws {
      let cluster = try TestCluster(nodes: 1)
      try write(mistake.text, to: cluster.clusterFile)
      let result = try cluster.command(["start"])
      #expect(result.status == 1)
      #expect(result.errors.contains(mistake.answer), "\(result.errors)")
    }

    @Test func theUnknownKeyIsAnsweredWithWhatTheFileMayHold() throws {
      let cluster = try TestCluster(nodes: 1, settings: #""voter": 3,"#)
      let errors = try cluster.command(["start"]).errors
      #expect(errors.contains("unknown key 'voter'") && errors.contains("voters"))
    }

    @Test(arguments: [
      (["strat"], "there is no command 'strat'; did you mean 'start'?"),
      (["members", "--wach"], "'members' has no option --wach; did you mean --watch?"),
      (["members", "-o", "xml"], "-o is table, json, yaml or wide, not 'xml'"),
      (["start", "--workers", "0"], "--threads is a number from 1 to 256, not '0'"),
      (["apply"], "specify what to apply: -f FILE, -f FOLDER or -f -"),
      (["apply", "-f", "x.yaml", "--timeout", "soon"], "--timeout is a time such as 500ms, 30s, 2m, 1h or 7d, not 'soon'"),
      (["run", "--port", "80"], "specify the service: --service NAME"),
      (
        ["run", "--service", "a", "--port", "web"],
        "--port is a number from 1 to 65535, or NAME=PORT, like grpc=9090, not 'web'"
      ),
      (["run", "--service", "a", "--port", "80", "--port", "80"], "each port and each name may be given only once"),
      (["members", "--node", "n9"], "has no node 'n9'; did you mean n1? It has n1"),
      (["status", "n2"], "'status' takes no argument 'n2'; specify a node with --node"),
      (["services", "shop"], "specify a node with --node, a namespace with -n"),
      (
        ["config", "routes", "web"], "'config routes' takes no argument 'web'; filter with --workload, --fqdn or --port"
      ),
      (["apply", "a.yaml"], "specify files with -f: mesh-node apply -f a.yaml"),
      (["run", "--service", "a", "--port", "80", "./a"], "put the application's command after --: -- ./a"),
      (["apply", "-f", "https://example.com/a.yaml"], "-f takes files: nothing is fetched"),
      (["logs", "reviews"], "there is no command 'logs'; an application writes to where 'mesh-node run' was started"),
      (["proxy-status"], "mesh-node members shows which revision each node serves"),
      (["proxy-config", "route", "x"], "'config routes' takes no argument 'x'"),
      (["restart"], "mesh-node node reload replaces a node's process"),
      (["upgrade"], "install the new package on one host after the other"),
      (["leader"], "mesh-node members shows the Raft leader"),
      (["leave"], "there is no command 'leave'; did you mean 'node leave'?"),
      (["leav"], "there is no command 'leav'\n"),
      (["restor"], "there is no command 'restor'\n"),
      (["node", "drain", "-o", "xml"], "-o is table, json or yaml, not 'xml'"),
      (["start", "--threads", "0"], "--threads is a number from 1 to 256, not '0'"),
      (["token", "create", "--ttl", "99999999d"], "--ttl is at most 1000000h"),
      (
        ["rollout", "undo", "reviews", "--from", "v1"],
        "'rollout undo' has no option --from\nsee: mesh-node rollout undo --help"
      ),
      (["secret", "create", "generic", "a", "--from-literal", "a b=c"], "'a b' cannot be a key"),
      (["secret", "create", "generic", "a", "--from-literal=a=b", "--from-literal=a=c"], "the key 'a' is given twice"),
      (["secret", "create", "tls", "a", "--from-literal", "a=b"], "'secret create tls' has no option --from-literal"),
      (["diff", "-f", "a.yaml"], "mesh-node apply --dry-run -f FILE"),
      (["--bogus"], "there is no command '--bogus'"),
      (["node", "backup"], "there is no command 'node backup'; did you mean: mesh-node cluster backup"),
      (["cert", "lst"], "expected list, ca or keep"),
      (["get", "vs,nodes", "-A"], "these are listed by: mesh-node members"),
      (["delete", "deploy/reviews"], "these are listed by: mesh-node workload list"),
      (
        ["apply", "-k", "overlay"], "'apply' has no option -k; render it first: kubectl kustomize FOLDER | mesh-node apply -f -"
      ),
      (["get", "vs", "--context", "x"], "specify the cluster file with --config"),
    ]) func wrongUseExitsWith2AndAHint(words: [String], answer: String) throws {
      let cluster = try TestCluster(nodes: 1)
      let result = try cluster.command(words)
      #expect(result.status == 2)
      #expect(result.errors.contains(answer), "\(result.errors)")
      #expect(result.errors.contains("--help"))
    }

    @Test(arguments: [["version"], ["--version"], ["version", "-ojson"], ["version", "-o=json"]])
    func theVersionIsToldByWhateverName(words: [String]) throws {
      let result = try TestCluster(nodes: 1).command(words)
      #expect(result.status == 0 && result.output.contains(MeshVersion.version), "\(result)")
    }

    @Test func aNodeThatDoesNotRunIsNamedWithTheRemedy() throws {
      let cluster = try TestCluster(nodes: 1)
      let result = try cluster.command(["members"])
      #expect(result.status == 1)
      #expect(result.errors.contains("mesh-node start --node n1"))
    }
  }
}
