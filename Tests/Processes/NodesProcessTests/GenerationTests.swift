import AdminProtocol
import TestSupport
import Testing

extension ProcessTests {
  /// `metadata.generation` counts the changes of an object's specification, as in Kubernetes.
  @Suite struct Generations {
    @Test func aGenerationIsAChangeOfTheSpecification() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      func generation(_ connections: Int, label: String) throws -> String {
        let rule = """
          apiVersion: networking.istio.io/v1
          kind: DestinationRule
          metadata: {name: counted, labels: {team: \(label)}}
          spec:
            host: details
            trafficPolicy: {connectionPool: {tcp: {maxConnections: \(connections)}}}

          """
        let result = try cluster.command(["apply", "-f", "-"], node: "n1", input: rule)
        try #require(result.status == 0, "\(result)")
        let shown = try cluster.command(["get", "dr", "counted", "-o", "yaml"], node: "n1").output
        return shown.split(separator: "\n").first { $0.contains("generation:") }.map { String($0.drop { $0 == " " }) } ?? shown
      }
      #expect(try generation(1, label: "a") == "generation: 1")
      let first = try cluster.status("n1").revision
      #expect(try generation(2, label: "a") == "generation: 2")
      #expect(try generation(2, label: "b") == "generation: 2", "labels are no specification")
      #expect(try cluster.command(["rollback", "\(first)"], node: "n1").status == 0)
      #expect(try generation(1, label: "a") == "generation: 3", "what came back is new")
    }
  }
}
