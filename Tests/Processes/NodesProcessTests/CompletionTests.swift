import Glibc
import MeshObjects
import TestSupport
import Testing

private let shells: [String] = ["bash", "zsh", "fish"]

extension ProcessTests {
  @Suite struct Completion {
    private func run(_ command: [String], in directory: String, environment: [String] = [], input: String = "") throws -> String
    {
      try write(input, to: "\(directory)/input")
      let process = try RunningProcess(
        command, environment: environment, log: "\(directory)/output", errors: "\(directory)/errors",
        input: "\(directory)/input")
      #expect(try process.ended() == 0, "\(command): \(text(of: "\(directory)/errors"))")
      return process.output
    }

    /// The reply for the last word of `line`, without descriptions.
    private func reply(to line: String) throws -> [String] {
      let cluster = try TestCluster(nodes: 1)
      defer { withExtendedLifetime(cluster) {} }
      let words = line.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
      let output = try run([Programs.meshNode, "__complete"] + words, in: cluster.directory)
      return output.split(separator: "\n").map { String($0.prefix { $0 != "\t" }) }
    }

    static let replies: KeyValuePairs<String, String> = [
      "ro": "words roles rollback rollout",
      "cluster ro": "words rotate-join-secret rotate-gossip-key",
      "help cert ": "words list ca keep",
      "cert ca ": "words built-in use",
      "policy ": "words check lift suggest allow",
      "node forget --f": "words --force",
      "help exp": "words explain expose",
      "-n shop --node n1 ge": "words get",
      "nonsense ": "words",
      "members --w": "words --watch",
      "roles -o ": "words table json yaml wide",
      "get -o ": "words table wide name yaml json",
      "get --output=w": "words --output=wide",
      "get -n ": "words",
      "get -n shop -A virt": "words virtualservices",
      "get al": "words all",
      "get vs ": "words",
      "delete gateways": "words gateways gateways.gateway.networking.k8s.io",
      "token ": "words create list revoke",
      "token create ": "words",
      "cert ca use ": "files",
      "cert ca built-in ": "words",
      "analyze a.yaml b.yaml ": "files",
      "apply -f ": "files",
      "status --config=": "files",
      "run --health-path ": "words",
      "run --capture ": "words host private",
      "run --service a -- ./a --": "files",
      "secret create ": "words generic tls",
      "token list --": "words --config --node --output --help",
      "completion ": "words bash fish zsh",
    ]

    @Test func `the declarations of the commands give the candidates`() throws {
      for (line, expected) in Self.replies { #expect(try reply(to: line).joined(separator: " ") == expected, "\(line)") }
    }

    @Test func `every kind is offered by a name that commands accept`() throws {
      let kinds = try reply(to: "edit ").dropFirst().map { ObjectKind(named: $0) }
      #expect(Set(kinds) == Set(ObjectKind.allCases))
    }

    static let typedLines: KeyValuePairs<String, String> = [
      "rollb\t": "rollback",
      "get virt\t-o wi\t": "get virtualservices -o wide",
      "get --show-l\t--output=js\t": "get --show-labels --output=json",
      "apply -f rou\t": "apply -f routes.yaml",
      "status --config=rou\t": "status --config=routes.yaml",
      "node drain rou\t": "node drain rou",
    ]

    /// Types into an interactive shell on a terminal. Ctrl-A then puts `echo` before the completed line.
    @Test(.enabled(if: shells.allSatisfy { access("/usr/bin/\($0)", X_OK) == 0 }, "zsh or fish is missing"), arguments: shells)
    func `the tab key completes in the real shell`(shell: String) throws {
      let cluster = try TestCluster(nodes: 1)
      defer { withExtendedLifetime(cluster) {} }
      let directory = cluster.directory
      try write("", to: "\(directory)/routes.yaml")
      try #require(symlink(Programs.meshNode, "\(directory)/mesh-node") == 0)
      let (start, setup) =
        switch shell {
        case "bash": ("bash --norc -i", "source <(mesh-node completion bash)")
        case "zsh": ("zsh -f -i", "bindkey -e; autoload compinit; compinit -u -D; source <(mesh-node completion zsh)")
        default: ("fish --no-config -i", "mesh-node completion fish | source")
        }
      let lines = Self.typedLines.map { "mesh-node \($0.key)\u{1}echo >>completed " }
      _ = try run(
        ["/usr/bin/script", "-qec", "cd \(directory) && exec \(start)", "/dev/null"], in: directory,
        environment: ["PATH=\(directory):/usr/bin:/bin", "HOME=\(directory)", "SHELL=/bin/sh", "TERM=dumb"],
        input: ([setup] + lines + ["exit 0", ""]).joined(separator: "\n"))
      #expect(text(of: "\(directory)/completed") == Self.typedLines.map { "mesh-node \($0.value)\n" }.joined())
    }
  }
}
