import Glibc
import Nodes
import TestSupport
import Testing

extension ProcessTests {
  /// Files and words as people have them, through the program.
  @Suite struct SavedFiles {
    private static let rule =
      "apiVersion: networking.istio.io/v1\nkind: DestinationRule\nmetadata: {name: pair}\nspec: {host: one.example}\n"

    /// The bytes of a text by the way it is saved.
    private static func saved(_ text: String, _ way: String) -> [UInt8] {
      switch way {
      case "mark": [0xEF, 0xBB, 0xBF] + text.utf8
      case "crlf": Array(text.replacing("\n", with: "\r\n").utf8)
      default: ([0xFEFF] + text.utf16).flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }
      }
    }

    @Test func everyCommandReadsWhatEditorsSave() throws {
      let cluster = try TestCluster(nodes: 1)
      try save(Self.saved(text(of: cluster.clusterFile), "utf-16"), to: cluster.clusterFile)
      try cluster.initialize()
      try cluster.startAll()
      let file = "\(cluster.directory)/rule.yaml"
      for way in ["mark", "crlf", "utf-16"] {
        try save(Self.saved(Self.rule, way), to: file)
        for words in [["analyze"], ["apply", "--dry-run"], ["apply"], ["delete"]] {
          let result = try cluster.command(words + ["-f", file])
          #expect(result.status == 0, "\(way) \(words): \(result)")
        }
      }
      try save(Array("# caf".utf8) + [0xE9, 0x0A] + Self.rule.utf8, to: file)
      let refused = try cluster.command(["apply", "-f", file])
      #expect(
        refused.status == 1 && refused.errors.contains("rule.yaml:1:6: the byte 0xE9 ('é' in Windows-1252)"), "\(refused)")
      try editing(cluster)
      try textStaysText(cluster)
    }

    /// An editor that ends lines as Windows does changes what its user changed.
    private func editing(_ cluster: TestCluster) throws {
      #expect(try cluster.command(["apply", "-f", "-"], input: Self.rule).status == 0)
      let script = "\(cluster.directory)/editor"
      try write("sed -i 's/one.example/two.example/; s/$/\\r/' \"$1\"\n", to: script)
      let result = try cluster.command(
        ["edit", "dr/pair"], environment: ["VISUAL=sh '\(script)'", "TMPDIR=\(cluster.directory)"])
      #expect(result.output.contains("destinationrule/pair configured"), "\(result)")
      #expect(try cluster.command(["get", "dr/pair", "-o", "yaml"]).output.contains("host: two.example\n"))
    }

    /// What users write cannot look like what the program says.
    private func textStaysText(_ cluster: TestCluster) throws {
      let routes = #"""
        apiVersion: networking.istio.io/v1
        kind: VirtualService
        metadata: {name: forged, annotations: {note: "\u009B31m red \u202E turned"}}
        spec:
          hosts: ["*"]
          gateways: [entrance]
          http:
            - match: [{headers: {x: {exact: "a\nverdict       forwarded to nobody\u009B"}}}]
              route: [{destination: {host: details}}]
            - route: [{destination: {host: reviews}}]
        """#
      #expect(try cluster.command(["delete", "vs", "entrance"]).status == 0)
      #expect(try cluster.command(["apply", "--wait", "-f", "-"], input: routes).status == 0)
      for format in ["table", "json", "yaml"] {
        for words in [["explain", "--gateway", "8080", "http://x/"], ["get", "vs/forged"], ["config", "routes"]] {
          let result = try cluster.command(words + ["-o", format])
          #expect(result.status == 0, "\(words) \(format): \(result)")
          #expect(!result.output.unicodeScalars.contains { [0x9B, 0x202E].contains($0.value) }, "\(words) \(format)")
        }
      }
      let lines = try cluster.command(["explain", "--gateway", "8080", "http://x/"]).output.split(separator: "\n")
      #expect(lines.count { $0.hasPrefix("verdict") } == 1)
    }
  }

  /// The program alone is enough for the demo.
  @Suite struct DemoInAnEmptyFolder {
    @Test func itRunsAndLeavesTheFilesOfTheUserAlone() throws {
      let folder = try makeTemporaryDirectory()
      defer { _ = try? RunningProcess(["/bin/rm", "-rf", folder], log: "/dev/null").ended() }
      #expect(mkdir("\(folder)/bookinfo", 0o700) == 0)
      let own = "# mine\napiVersion: v1\nkind: Namespace\nmetadata: {name: mine}\n"
      try write(own, to: "\(folder)/bookinfo/destination-rules.yaml")
      let demo = try RunningProcess(
        ["/usr/bin/env", "-C", folder, "MESH_CONFIG=", Programs.meshNode, "demo", "--rate", "1"], log: "\(folder)/log")
      defer { demo.signal(SIGKILL) }
      try eventually("the demo to serve") {
        guard demo.isRunning else { throw Unexpected(text(of: "\(folder)/log")) }
        return try RawClient("127.0.0.1", 8080).request("GET", "/productpage", headers: ["connection: close"]).status == 200
      }
      #expect(text(of: "\(folder)/bookinfo/destination-rules.yaml") == own)
      #expect(text(of: "\(folder)/log").contains("apply --wait -f bookinfo/examples/reviews-90-10.yaml"))
      let members = try RunningProcess(["/usr/bin/env", "-C", folder, Programs.meshNode, "members"], log: "\(folder)/members")
      #expect(try members.ended() == 0 && text(of: "\(folder)/members").contains("n1*"))
      demo.signal(SIGINT)
      #expect(try demo.ended() == 0)
    }
  }
}
