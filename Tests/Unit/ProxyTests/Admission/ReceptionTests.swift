import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import TestSupport
import Testing

/// Workloads of one node are to each other what those of other nodes are: they answer, refuse and count for themselves.
@Suite("Calls between workloads of one node", .serialized) struct ReceptionTests {
  private static let get = MeshHopTests.get

  /// A client and two workloads, of which the first is called within limits.
  private static func mesh(_ ports: [UInt16], _ limits: ConnectionPoolPolicy, _ retry: RetryPolicy? = .istioDefault) -> TestMesh
  {
    var mesh = TestMesh()
    mesh.retry = retry
    mesh.locals = [mesh.snapshot.localWorkloads[0]]
    for (index, port) in ports.enumerated() {
      mesh.workloads.append(TestMesh.facts("reviews-v\(index + 1)", "default", "reviews"))
      mesh.endpoints.append(TestMesh.endpoint(port, key: UInt64(index + 1), isLocal: true, workload: index + 1))
      var local = TestMesh.local(
        "reviews", workload: index + 1,
        ports: [WorkloadRecord.Port(name: "http", servicePort: 80, port: port, protocol: .http)])
      if index == 0 { local.inbound = [0] }
      mesh.locals?.append(local)
    }
    var inbound = mesh.cluster("inbound", endpoints: [mesh.endpoints[0]])
    inbound.connectionPool = limits
    mesh.inbound = [inbound]
    return mesh
  }

  /// What each workload's side has counted, as `workload status flags`.
  private static func counted(_ statistics: ProxyStatistics) -> [String: Int] {
    guard let family = statistics.metrics.first(where: { $0.name == "istio_requests_total" }) else { return [:] }
    var counts: [String: Int] = [:]
    for series in family.series {
      let labels = Dictionary(uniqueKeysWithValues: zip(family.labelNames, series.labelValues))
      guard labels["reporter"] == "destination", case .number(let value) = series.value else { continue }
      let name = ["destination_workload", "response_code", "response_flags"].map { labels[$0] ?? "" }.joined(separator: " ")
      counts[name, default: 0] += Int(value)
    }
    return counts
  }

  @Test func `what one refuses is tried at another where the route says so, and each counts its own`() async throws {
    let origins = [Origin.text("first"), Origin.text("second")]
    var mesh = Self.mesh(
      origins.map(\.port), ConnectionPoolPolicy(),
      RetryPolicy(attempts: 2, conditions: .retriableStatusCodes, statusCodes: [429]))
    mesh.locals?[1].insert(LocalRateLimit(bucket: LocalRateLimit.Bucket(maxTokens: 1, fillInterval: .seconds(3600))))
    let (statuses, statistics) = try await mesh.run { port in
      (0..<20).map { _ in TestClient(port: port).request(Self.get)?.status }
    }
    #expect(statuses == Array(repeating: 200, count: 20))
    #expect(origins.map(\.requests.count) == [1, 19])
    let counts = Self.counted(statistics)
    #expect(counts["reviews-v1 200 -"] == 1 && counts["reviews-v2 200 -"] == 19)
    #expect((counts["reviews-v1 429 RL"] ?? 0) > 0 && counts.count == 3)
  }

  @Test func `one that cannot be reached counts that, though another has answered`() async throws {
    let second = Origin.text("second")
    let mesh = Self.mesh([closedPort(), second.port], ConnectionPoolPolicy())
    let (statuses, statistics) = try await mesh.run { port in
      (0..<10).map { _ in TestClient(port: port).request(Self.get)?.status }
    }
    #expect(statuses == Array(repeating: 200, count: 10))
    let counts = Self.counted(statistics)
    #expect(counts["reviews-v2 200 -"] == 10 && (counts["reviews-v1 503 UF"] ?? 0) > 0 && counts.count == 2)
  }

  @Test func `requests wait for the application's only connection, whoever has it`() async throws {
    let origin = Origin.text("here")
    let mesh = Self.mesh([origin.port], ConnectionPoolPolicy(maxConnections: 1))
    let (statuses, _) = try await mesh.run { port in
      let clients = (0..<20).map { _ in TestClient(port: port) }
      for client in clients { client.wire.send(Self.get) }
      return clients.map { $0.response()?.status }
    }
    #expect(statuses == Array(repeating: 200, count: 20))
    #expect(origin.connections == 1)
  }

  @Test(arguments: [(nil, 2), (2, 3), (2, nil)] as [(Int?, Int?)])
  func `new limits retire the connections of their application alone`(before: Int?, after: Int?) async throws {
    let origins = [Origin.text("first"), Origin.text("second")]
    let states = [before, after].map { limit in
      var mesh = Self.mesh(origins.map(\.port), ConnectionPoolPolicy(maxConnections: limit))
      if limit == nil {
        mesh.inbound = []
        mesh.locals?[1].inbound = []
      }
      var cluster = mesh.cluster()
      cluster.loadBalancer.algorithm = .roundRobin
      mesh.clusters = [cluster]
      return mesh.state()
    }
    let runtime = try ProxyRuntime(workers: 1, serving: states[0], seed: 7)
    for state in states {
      let port = await runtime.publish(state).address(of: TestMesh.client)?.port ?? 0
      let statuses = await blocking { (0..<4).map { _ in TestClient(port: port).request(Self.get)?.status } }
      #expect(statuses == [200, 200, 200, 200])
    }
    let open = await runtime.statistics().counters.upstreamConnections
    await runtime.stop()
    #expect(origins.map(\.connections) == [2, 1])
    #expect(open == 2)
  }

  @Test func `a request that waits is admitted once, whatever is free first`() async throws {
    let origins = [Origin.text("first"), Origin.text("second")]
    var mesh = Self.mesh(origins.map(\.port), ConnectionPoolPolicy(maxConnections: 1))
    mesh.inbound.append(mesh.inbound[0])
    mesh.inbound[1].endpoints = [mesh.endpoints[1]]
    mesh.locals?[2].inbound = [1]
    for index in 1...2 {
      mesh.locals?[index].insert(LocalRateLimit(bucket: LocalRateLimit.Bucket(maxTokens: 20, fillInterval: .seconds(3600))))
    }
    var cluster = mesh.cluster()
    cluster.loadBalancer.algorithm = .roundRobin
    mesh.clusters = [cluster]
    let (statuses, _) = try await mesh.run { port in
      let clients = (0..<40).map { _ in TestClient(port: port) }
      for client in clients { client.wire.send(Self.get) }
      return clients.map { $0.response()?.status }
    }
    #expect(statuses == Array(repeating: 200, count: 40))
    #expect(origins.map(\.connections) == [1, 1])
  }

  @Test func `a connection that was made to an address does not lead past the workload that has come there`() async throws {
    let origin = Origin.text("here")
    var passthrough = TestMesh().cluster("PassthroughCluster", endpoints: [])
    passthrough.discovery = .originalDestination
    var before = TestMesh()
    before.clusters = [before.cluster(), passthrough]
    before.fallback = .passthrough(1)
    var after = Self.mesh([origin.port], ConnectionPoolPolicy(maxRequests: 0))
    after.clusters = [after.cluster(), passthrough]
    after.fallback = .passthrough(1)
    after.revision = 2
    let get = "GET / HTTP/1.1\r\nHost: 127.0.0.1:\(origin.port)\r\n\r\n"
    let runtime = try ProxyRuntime(workers: 1, serving: before.state(), seed: 7)
    let port = await runtime.publish(before.state()).address(of: TestMesh.client)?.port ?? 0
    let first = await blocking { TestClient(port: port).request(get)?.status }
    _ = await runtime.publish(after.state())
    let second = await blocking { TestClient(port: port).request(get)?.status }
    await runtime.stop()
    #expect([first, second] == [200, 503])
    #expect(origin.requests.count == 1)
  }

  @Test(arguments: [0, 1]) func `one that came after the request had begun is asked as well`(limit: Int) async throws {
    let leaving = Origin { origin, wire in
      _ = wire.receive(until: "\r\n\r\n")
      origin.awaitPermission()
    }
    let newcomer = Origin.text("new")
    let retry = RetryPolicy(attempts: 1, conditions: .reset)
    let before = Self.mesh([leaving.port], ConnectionPoolPolicy(), retry)
    var after = Self.mesh([newcomer.port], ConnectionPoolPolicy(maxRequests: limit), retry)
    after.workloads[1] = TestMesh.facts("reviews-v2", "default", "reviews")
    after.endpoints = [TestMesh.endpoint(newcomer.port, key: 2, isLocal: true, workload: 1)]
    after.revision = 2
    let runtime = try ProxyRuntime(workers: 1, serving: before.state(), seed: 7)
    let port = await runtime.publish(before.state()).address(of: TestMesh.client)?.port ?? 0
    let client = await blocking { () -> Wire in
      let wire = Wire.connect(port: port)
      wire.send(Self.get)
      leaving.awaitConnection()
      return wire
    }
    _ = await runtime.publish(after.state())
    leaving.permit()
    let status = await blocking { TestClient(client).response()?.status }
    #expect(status == (limit == 0 ? 503 : 200))
    #expect(newcomer.requests.count == limit)
    await runtime.stop()
  }

  @Test func `an opaque connection lasts as long as its application allows`() async throws {
    let origin = Origin.echo()
    var mesh = TestMesh.database([TestMesh.endpoint(origin.port, isLocal: true, workload: 1)])
    mesh.workloads.append(TestMesh.facts("db", "default", "db"))
    var database = TestMesh.local(
      "db", workload: 1, ports: [WorkloadRecord.Port(name: "tcp", servicePort: 3306, port: origin.port, protocol: .tcp)])
    database.inbound = [0]
    mesh.locals = [mesh.snapshot.localWorkloads[0], database]
    var inbound = mesh.cluster("inbound", endpoints: [TestMesh.endpoint(origin.port, isLocal: true, workload: 1)])
    let isEnded = try await withGrowingLimit(for: "an echo", fromMilliseconds: 150) { limit -> Bool? in
      inbound.connectionPool.maxConnectionDuration = .milliseconds(limit)
      mesh.inbound = [inbound]
      let (isEnded, _) = try await mesh.serve(TestMesh.forward) { port -> Bool? in
        let wire = Wire.connect(port: port)
        wire.send("one.")
        guard wire.receive(until: "one.") == "one." else { return nil }
        return wire.hasBytes(within: 30_000) && wire.receive().isEmpty
      }
      return isEnded
    }
    #expect(isEnded)
  }
}
