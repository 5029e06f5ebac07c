import AdminProtocol
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  /// What running applications call through, while nodes come and go.
  @Suite struct OutboundPortProcesses {
    /// The outbound proxies that a workload was told, in order.
    private func proxies(_ workload: String, _ cluster: TestCluster) -> [Substring] {
      cluster.log("\(workload)@n1").matches(of: /outbound proxy (http:\S+)/).map(\.output.1)
    }

    @Test func aWorkloadThatStartsWhileItsNodeRestartsTakesNoPortOfAnother() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n1", port: 9080)
      try cluster.run("ratings", on: "n1", port: 9081)
      // Asleep, so that the newcomer is first in any case.
      for workload in ["details-v1@n1", "ratings-v1@n1"] { try cluster.process(workload).signal(SIGSTOP) }
      try cluster.end("n1")
      try cluster.launch("reviews", on: "n1", port: 9082)
      try cluster.startAll()
      try eventually("the newcomer to be registered") { proxies("reviews-v1", cluster).count == 1 }
      for workload in ["details-v1", "ratings-v1"] {
        try cluster.process("\(workload)@n1").signal(SIGCONT)
        try eventually("\(workload) to register again") { proxies(workload, cluster).count == 2 }
        #expect(Set(proxies(workload, cluster)).count == 1)
        #expect(proxies(workload, cluster).last != proxies("reviews-v1", cluster).last)
      }
    }

    @Test func anApplicationWhosePortAnotherProgramHasIsStartedAgainWithANewOne() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      let application = ["/bin/sh", "-c", #"echo "calls through $http_proxy."; exec sleep 1000"#]
      try cluster.launch("caller", on: "n1", port: 9080, command: application)
      func calls() -> [Substring] { cluster.log("caller-v1@n1").matches(of: /calls through (\S+)\./).map(\.output.1) }
      try eventually("the application to run") { calls().count == 1 }
      try cluster.end("n1")
      let port = try #require(calls()[0].split(separator: ":").last.flatMap { UInt16($0) })
      let other = try TakenPort(cluster.address("n1"), port)
      try cluster.startAll()
      try eventually("the application to run again") { calls().count == 2 }
      #expect(calls()[0] != calls()[1] && calls()[1] == proxies("caller-v1", cluster).last)
      #expect(cluster.log("caller-v1@n1").contains("is started again with the new one"))
      #expect(try cluster.process("caller-v1@n1").isRunning)
      other.release()
    }
  }

  /// Ports of the configuration that something else has.
  @Suite struct TakenPorts {
    private func gateway(_ name: String, port: UInt16) -> String {
      """
      apiVersion: networking.istio.io/v1
      kind: Gateway
      metadata: { name: \(name) }
      spec:
        selector: { istio: ingressgateway }
        servers: [{ port: { number: \(port), name: http, protocol: HTTP }, hosts: ["*"] }]

      """
    }

    @Test func applyNamesTheNodeThatCannotOpenAPortAndTheNodeOpensItOnceItIsFree() throws {
      let cluster = try TestCluster(nodes: 3, settings: #""limits": {"foreignPortSeconds": 1},"#)
      try cluster.initialize()
      try cluster.startAll()
      let other = try TakenPort(cluster.address("n2"), 8090)
      let applied = try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: gateway("side", port: 8090))
      #expect(applied.status == 1)
      #expect(applied.output.contains("served by n1, n3 after"), "\(applied.output)")
      let place = "\(cluster.address("n2")):8090"
      #expect(applied.output.contains("n2 cannot open \(place) for Gateway default/side: "), "\(applied.output)")
      #expect(cluster.log("n2").contains("cannot open \(place) of Gateway default/side: "))
      // A change that has nothing to do with it is served everywhere.
      let unrelated = try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: TestConfiguration.rule("other"))
      #expect(unrelated.status == 0 && unrelated.output.contains("served by n1, n2, n3 after"), "\(unrelated.output)")
      other.release()
      try eventually("n2 to open the port") {
        try cluster.status("n2").listeners.contains { $0.address == place && $0.error == nil }
      }
      try eventually("n2 to say so") { cluster.log("n2").contains("\(place) is open now") }
      #expect(try cluster.status("n2").ready)
    }

    @Test func aGatewayGetsNoPortThatAWorkloadCallsThrough() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n1", port: 9080)
      let proxy = try #require(cluster.log("details-v1@n1").firstMatch(of: /outbound proxy http:\/\/\S+:(\d+)/)?.output.1)
      let port = try #require(UInt16(proxy))
      let applied = try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: gateway("thief", port: port))
      #expect(applied.status == 1, "\(applied.output)")
      #expect(try cluster.status("n1").listeners.filter { $0.address.hasSuffix(":\(port)") && $0.error == nil }.count == 1)
    }
  }
}
