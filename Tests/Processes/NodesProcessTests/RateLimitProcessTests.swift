import Glibc
import TestSupport
import Testing

extension ProcessTests {
  /// Limits that hold for three gateways together, written as Istio's task has them.
  @Suite struct RateLimits {
    private static let objects = """
      apiVersion: v1
      kind: ConfigMap
      metadata: { name: ratelimit-config }
      data:
        config.yaml: |
          domain: ratelimit
          descriptors:
            - key: PATH
              rate_limit: { unit: year, requests_per_unit: 40 }
      ---
      apiVersion: v1
      kind: Service
      metadata: { name: ratelimit }
      spec: { selector: { app: ratelimit }, ports: [{ name: grpc-port, port: 8081, protocol: TCP }] }

      """ + RateLimitTask.filter("filter-ratelimit", RateLimitTask.insertion + "\n" + RateLimitTask.byPath)

    private func start() throws -> TestCluster {
      let cluster = try TestCluster(nodes: 3)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n1", port: 9301)
      for node in cluster.names { try cluster.waitUntilServed("/details/0", through: node) }
      let file = "\(cluster.directory)/limits.yaml"
      try write(Self.objects, to: file)
      let applied = try cluster.command(["apply", "-f", file, "--wait"], node: "n1")
      #expect(applied.status == 0 && !applied.errors.contains("not enforced"), "\(applied.errors)")
      return cluster
    }

    /// How many requests of so many by each gateway pass; all others are over the limit.
    private func passed(_ count: Int, _ path: String, _ cluster: TestCluster, by nodes: [String]) throws -> Int {
      var passed = 0
      for _ in 0..<count {
        for node in nodes {
          let answer = try cluster.get(path, through: node)
          if answer.status == 200 { passed += 1 } else { #expect(answer.status == 429, "\(answer.body)") }
          #expect((answer.headers["x-envoy-ratelimited"] == "true") == (answer.status == 429))
        }
      }
      return passed
    }

    @Test func `the mesh keeps them by itself, and without one of its nodes`() throws {
      let cluster = try start()
      #expect(try passed(30, "/details/1", cluster, by: cluster.names) == 40)
      // A client that has been refused everywhere has used up nothing of what others ask for.
      #expect(try passed(1, "/details/2", cluster, by: cluster.names) == 3)
      for (path, node) in [("/details/3", "n2"), ("/details/4", "n3")] {
        let before = try passed(8, path, cluster, by: cluster.names)
        #expect(before == 24)
        try cluster.end(node)
        let after = try passed(30, path, cluster, by: cluster.names.filter { $0 != node })
        // What a node had borrowed is gone with it.
        #expect((12...16).contains(after), "\(path): \(after)")
        try cluster.startAll()
        try cluster.waitUntilServed("/details/0?\(node)", through: node)
      }
    }

    @Test(.enabled(if: PythonPeer.withGRPC != nil, "scripts/install/find-python grpc finds no Python with grpcio"))
    func `a rate-limit service decides as long as it runs`() throws {
      let python = try #require(PythonPeer.withGRPC)
      let cluster = try start()
      // An instance that never gets ready takes nothing from the mesh's own limits.
      try cluster.run(
        as: "unready", on: "n2",
        [
          "--service", "ratelimit", "--name", "unready", "--port", "9303", "--service-port", "8081", "--protocol", "grpc",
          "--health-delay", "1h",
        ], command: ["sleep", "infinity"])
      try eventually("the instance to be listed") {
        try cluster.command(["workload", "list"], node: "n1").output.contains("unready")
      }
      try cluster.run(
        as: "ratelimit", on: "n2",
        ["--service", "ratelimit", "--port", "9302", "--service-port", "8081", "--protocol", "grpc", "--stop-timeout", "3s"],
        command: [python, PythonPeer.script("rate_limits"), cluster.address("n2"), "9302"])
      for node in cluster.names {
        try eventually("the service to be known at \(node)") { try cluster.healthy("ratelimit", at: node).count == 1 }
      }
      try eventually("the service to be asked") { try cluster.get("/details/0", through: "n1").headers["x-asked-about"] != nil }
      #expect(try passed(2, "/details/1", cluster, by: cluster.names) == 2)
      #expect(try cluster.get("/details/1", through: "n3").headers["x-asked-about"] == "/details/1")
      try cluster.end("ratelimit", with: SIGTERM)
      for node in cluster.names {
        try eventually("the service to be gone at \(node)") { try cluster.healthy("ratelimit", at: node).isEmpty }
      }
      #expect(try passed(15, "/details/1", cluster, by: cluster.names) == 40)
    }
  }
}
