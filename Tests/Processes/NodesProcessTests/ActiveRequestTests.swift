import AdminProtocol
import NodeSetup
import TestSupport
import Testing

extension ProcessTests {
  /// What `status` calls active are requests under way, not connections.
  @Suite struct ActiveRequests {
    /// A service whose answers are a minute late.
    private static func late(_ address: String) -> String {
      """
      apiVersion: networking.istio.io/v1
      kind: ServiceEntry
      metadata: {name: late}
      spec:
        hosts: [late.example]
        resolution: STATIC
        ports: [{number: \(TestCluster.ports.metrics), name: http, protocol: HTTP}]
        endpoints: [{address: \(address)}]
      ---
      apiVersion: networking.istio.io/v1
      kind: VirtualService
      metadata: {name: late}
      spec:
        hosts: [late.example]
        gateways: [entrance]
        http:
          - fault: {delay: {fixedDelay: 60s, percentage: {value: 100}}}
            route: [{destination: {host: late.example}}]
      """
    }

    @Test func connectionsWithoutARequestDoNotCount() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      let applied = try cluster.command(["apply", "--wait", "-f", "-"], input: Self.late(cluster.address("n1")))
      #expect(applied.status == 0, "\(applied)")
      let idle = try (0..<3).map { _ in try RawClient(cluster.address("n1"), TestCluster.gatewayPort) }
      #expect(try idle[0].request("GET", "/nothing").status == 404)
      func active() throws -> UInt64 { try cluster.status("n1").requests.active }
      #expect(try active() == 0)
      idle[1].send("GET / HTTP/1.1\r\nhost: late.example\r\n\r\n")
      try eventually("the request to be under way") { try active() == 1 }
      idle[1].leave()
      try eventually("the request to end with its client") { try active() == 0 }
    }
  }
}
