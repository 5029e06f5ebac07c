import TestSupport
import Testing

extension ProcessTests {
  @Suite struct SharedAccounts {
    @Test func `applications of one service account are named wherever policies are judged`() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      // Versions of one application may share theirs.
      try cluster.run("details", on: "n1", port: 9080)
      try cluster.run("details", version: "v2", on: "n1", port: 9081)
      #expect(try cluster.command(["check"]).output.contains("no two applications share a service account"))

      let script = """
        import signal, urllib.request
        print('status', urllib.request.urlopen('http://details:9080/health', timeout=60).status, flush=True)
        signal.pause()
        """
      let web = try cluster.run(
        as: "web", on: "n1", ["--service", "web", "--service-account", "shop", "--port", "9998"],
        command: ["python3", "-c", script])
      try eventually("web to be answered") { web.output.contains("status 200") }
      let batch = try cluster.run(
        as: "batch", on: "n1", ["--service", "batch", "--service-account", "shop", "--port", "9999"], command: ["sleep", "600"])
      try eventually("batch to be registered") { batch.output.contains("registered") }

      let words = "batch, web share the service account default/shop and cannot be told apart"
      let suggested = try cluster.command(["policy", "suggest"])
      #expect(suggested.output.contains("# \(words)") && !suggested.output.contains("no others"), "\(suggested)")
      let checked = try cluster.command(["policy", "check", "-f", "-"], input: suggested.output)
      let analyzed = try cluster.command(["analyze"])
      #expect([suggested.status, checked.status] == [0, 0] && analyzed.output.contains("MESH0006"))
      for text in [suggested.errors, checked.errors, analyzed.output, try cluster.command(["check"]).output] {
        #expect(text.contains(words) && text.contains("--service-account NAME"), "\(text)")
      }

      let refused = try cluster.command(["policy", "allow", "web", "details"])
      #expect(refused.status == 1 && refused.errors.contains("would also admit batch"), "\(refused)")
      for callers in [["web", "batch"], ["default/shop"]] {
        let allowed = try cluster.command(["policy", "allow"] + callers + ["details", "--dry-run"])
        #expect(allowed.status == 0 && allowed.output.contains("/sa/shop"), "\(allowed)")
      }
    }

    @Test func `an account is the name of its service, unless a rule names default`() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n1", port: 9080)
      let web = try cluster.run(as: "web", on: "n1", ["--service", "web"], command: ["sleep", "600"])
      try eventually("web to be healthy") { web.output.contains(": healthy") }
      #expect(try cluster.command(["policy", "allow", "web", "details"]).output.contains("/ns/default/sa/web"))
      let script = "import urllib.request; urllib.request.urlopen('http://details:9080/health', timeout=60)"
      func call(_ options: String...) throws -> (status: Int32, errors: String) {
        let words = ["run", "--node", "n1", "--config", cluster.clusterFile] + options + ["--", "python3", "-c", script]
        let log = cluster.logPath("call\(options.joined())")
        let status = try RunningProcess([Programs.meshNode] + words, log: log).ended()
        return (status, text(of: log))
      }
      #expect(try call("--service", "web", "--version", "v2").status == 0)
      #expect(try call("--service", "batch").errors.contains("HTTP Error 403"))

      #expect(try cluster.command(["policy", "allow", "default/default", "details"]).status == 0)
      let asked = try call("--service", "report")
      #expect(asked.status == 2 && asked.errors.contains("allow-details names the account default/default"), "\(asked)")
      #expect(try call("--service", "report", "--service-account", "default").status == 0)
      #expect(try cluster.command(["check"]).output.contains("default/web-v1 will not start again without --service-account"))
    }
  }
}
