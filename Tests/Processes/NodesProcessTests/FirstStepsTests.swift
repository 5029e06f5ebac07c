import AdminProtocol
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  /// What a newcomer is told while a cluster forms, and after the commonest mistakes.
  @Suite struct FirstSteps {
    @Test func `a new cluster says what it waits for and what is wrong`() throws {
      let cluster = try TestCluster()
      try #require(rename("\(cluster.directory)/seed", "\(cluster.directory)/moved") == 0)
      try cluster.initialize()
      #expect(try cluster.command(["check", "--pre"], node: "n1").output.contains("/seed: No such file"))
      try theFirstNodeWaitsForTheOthers(cluster)
      try theMissingConfigurationIsNamedUntilThereIsOne(cluster)
      try explainNamesThePortsOfAService(cluster)
      try aFailingFirstHealthCheckIsExplained(cluster)
      try aStoppedVoterIsShownAndCounted(cluster)
      for node in cluster.names { #expect(!cluster.log(node).contains(/notHolder|noQuorum|nodeUnreachable|staleEpoch/)) }
    }

    @Test func `all nodes name a configuration that was refused`() throws {
      let cluster = try TestCluster(nodes: 2)
      try write(TestConfiguration.rule("wrong") + "  hots: x\n", to: "\(cluster.directory)/seed/wrong.yaml")
      try cluster.initialize()
      for node in cluster.names { try cluster.start(node) }
      for node in cluster.names {
        try eventually("\(node) to name the file") {
          try cluster.status(node).notes.contains { $0.contains("was refused") && $0.contains("seed/wrong.yaml:7") }
        }
      }
    }

    private func output(_ arguments: [String], _ cluster: TestCluster) throws -> String {
      try cluster.command(arguments, node: "n1").output
    }

    /// The column STATE of `members`.
    private func states(_ options: [String] = [], _ cluster: TestCluster) throws -> [String] {
      try output(["members"] + options, cluster).split(separator: "\n").dropFirst().map { String($0.split(separator: " ")[2]) }
    }

    private func theFirstNodeWaitsForTheOthers(_ cluster: TestCluster) throws {
      try cluster.start("n1")
      try eventually("n1 to say whom it waits for") { cluster.log("n1").contains("waiting for n2, n3") }
      #expect(!cluster.log("n1").contains("is ready"))
      #expect(try states([], cluster) == ["alive", "unseen", "unseen"])
      #expect(try !output(["members", "-o", "json"], cluster).contains("n2"), "scripts count the entries")
      #expect(try output(["members", "--state", "unseen", "-o", "json"], cluster).contains("n2"))
      #expect(try !output(["members"], cluster).contains("INCARNATION"))
      #expect(try output(["members", "-o", "wide"], cluster).contains("INCARNATION"))
      let (status, check) = (try output(["status"], cluster), try output(["check"], cluster))
      #expect(status.contains("waiting for n2, n3") && status.contains("2 unseen") && !status.contains("preCandidate"))
      #expect(check.contains("fix: start n2, n3") && !check.contains("start a majority"), "\(check)")
      #expect(try output(["version"], cluster).contains("data formats 1–"))
      try cluster.start("n2")
      try eventually("n1 to wait for the last one") { cluster.log("n1").contains("waiting for n3") }
      try cluster.start("n3")
      for node in cluster.names {
        try eventually("\(node) to say that it is ready") { cluster.log(node).contains("node \(node) is ready") }
      }
    }

    private func theMissingConfigurationIsNamedUntilThereIsOne(_ cluster: TestCluster) throws {
      let missing = "\(cluster.directory)/seed: No such file"
      for node in cluster.names { #expect(cluster.log(node).split(separator: "\n").count { $0.contains(missing) } == 1) }
      for command in ["status", "check", "top"] {
        try eventually("\(command) to name the path") { try output([command], cluster).contains(missing) }
      }
      #expect(try cluster.command(["apply", "--wait", "-f", "\(cluster.directory)/moved"], node: "n1").status == 0)
      try cluster.waitUntilFormed()
      #expect(try !output(["status"], cluster).contains(missing))
    }

    private func explainNamesThePortsOfAService(_ cluster: TestCluster) throws {
      try cluster.run("ratings", on: "n1", port: 9070)
      for url in ["http://reviews/", "http://reviews.default:81/", "tcp://reviews.default.svc", "https://reviews"] {
        let result = try cluster.command(["explain", "--from", "ratings", url], node: "n1")
        #expect((result.output + result.errors).contains(" has port 9080"), "\(url): \(result)")
      }
      #expect(try !output(["explain", "--from", "ratings", "http://reviews.example.com/"], cluster).contains("has port"))
    }

    private func aFailingFirstHealthCheckIsExplained(_ cluster: TestCluster) throws {
      let (own, other) = (cluster.address("n2"), cluster.address("n9"))
      // A port that no other test has on any address.
      try cluster.launch(
        "details", on: "n2", port: 9471, command: [Programs.bookinfo, "details", "--port", "9471", "--address", other])
      try cluster.launch(
        "reviews", on: "n2", port: 9472, command: [Programs.bookinfo, "reviews", "--port", "9473", "--address", own])
      let failure = "its health check (TCP at \(own):9471) fails: "
      try eventually("run to tell of the failure") { cluster.log("details-v1@n2").contains(failure) }
      try eventually("run to name the port") { cluster.log("reviews-v1@n2").contains("try: --port 9473") }
      try eventually("status to name the address") {
        try cluster.status("n2").notes.contains { $0.contains(failure) && $0.contains("use --address \(other)") }
      }
      for command in [["workload", "list"], ["describe", "service", "details"], ["describe", "workload", "details"]] {
        try eventually("\(command) to give the reason on another node") { try output(command, cluster).contains(failure) }
      }
    }

    private func aStoppedVoterIsShownAndCounted(_ cluster: TestCluster) throws {
      try cluster.end("n2", with: SIGTERM)
      try eventually("n2 to be stopped") { try states([], cluster) == ["alive", "stopped", "alive"] }
      #expect(try cluster.state(of: "n2", at: "n1") == "left")
      for state in ["stopped", "left"] { #expect(try states(["--state", state], cluster) == ["stopped"]) }
      try cluster.end("n3", with: SIGKILL)
      try eventually("top to count all voters") { try output(["top"], cluster).contains("n2 and n3 are down: 2 of 3 voters") }
      let status = try output(["status"], cluster)
      #expect(status.contains("n2 is stopped") && status.contains("1 dead, 1 stopped") && !status.contains("health score"))
      try eventually("the log to say so") { cluster.log("n1").contains("n2 is stopped") }
    }
  }
}
