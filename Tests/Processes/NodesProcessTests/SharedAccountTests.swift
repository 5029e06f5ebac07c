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
        as: "web", on: "n1", ["--service", "web", "--port", "9998"], command: ["python3", "-c", script])
      try eventually("web to be answered") { web.output.contains("status 200") }
      let batch = try cluster.run(as: "batch", on: "n1", ["--service", "batch", "--port", "9999"], command: ["sleep", "600"])
      try eventually("batch to be registered") { batch.output.contains("registered") }

      let words = "batch, web share the service account default/default and cannot be told apart"
      let suggested = try cluster.command(["policy", "suggest"])
      #expect(suggested.output.contains("# \(words)") && !suggested.output.contains("no others"), "\(suggested)")
      let checked = try cluster.command(["policy", "check", "-f", "-"], input: suggested.output)
      let analyzed = try cluster.command(["analyze"])
      #expect([suggested.status, checked.status] == [0, 0] && analyzed.output.contains("MESH0006"))
      for text in [suggested.errors, checked.errors, analyzed.output, try cluster.command(["check"]).output] {
        #expect(text.contains(words) && text.contains("--service-account NAME"), "\(text)")
      }
    }
  }
}
