import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import Telemetry
import Testing

/// Every way by which a call comes to a workload, each with real calls: what the workload asks of calls holds for all of them.
@Suite("Ways into a workload", .serialized) struct WaysInTests {
  /// A request's.
  enum Way: CaseIterable {
    /// From another workload of the node, by the service's name.
    case outbound
    /// The same, by the address of its application.
    case address
    /// The same, by a ServiceEntry with that address.
    case serviceEntry
    case gateway
    /// A copy of a request for somebody else.
    case mirror
    /// From another node.
    case mesh
    /// By a port that the workload's Sidecar opens.
    case sidecar
  }

  /// An opaque connection's.
  enum OpaqueWay: CaseIterable {
    /// By a port that was opened with `run --forward`.
    case forward
    /// By CONNECT, for the service.
    case connect
    /// By CONNECT, for the address of its application.
    case address
    /// By CONNECT, for a ServiceEntry with that address.
    case serviceEntry
    case gateway
    case mesh
    case sidecar
  }

  /// What the workload's side has counted.
  struct Count: Hashable {
    var status: String
    var flags: String
  }

  // MARK: One node

  private static let serviceName = "reviews.default.svc.cluster.local"

  /// A node with a client and with a workload whose application listens at `port`, within these limits.
  static func node(
    _ port: UInt16, _ spoken: PortProtocol, _ limits: ConnectionPoolPolicy = ConnectionPoolPolicy(),
    _ rate: LocalRateLimit? = nil, _ meshRate: RateLimitPolicy? = nil, access: AccessPolicies = AccessPolicies(),
    edgeAccess: AccessPolicies = AccessPolicies(), bystander: UInt16, authorizer: UInt16? = nil
  ) -> ProxyState {
    var mesh = TestMesh()
    // Longer than any test: what an application says of itself is shorter.
    mesh.connectionPool.connectTimeout = .seconds(600)
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews"))
    mesh.portProtocol = spoken
    var reviews = mesh.cluster(endpoints: [TestMesh.endpoint(port, isLocal: true, workload: 1)])
    reviews.protocol = spoken
    var passthrough = mesh.cluster("PassthroughCluster", endpoints: [])
    passthrough.name = "PassthroughCluster"
    passthrough.discovery = .originalDestination
    var entry = mesh.cluster("entry", endpoints: [TestMesh.endpoint(port, key: 4)])
    entry.protocol = spoken
    mesh.clusters = [reviews, mesh.cluster("other", endpoints: [TestMesh.endpoint(bystander, key: 2)]), passthrough, entry]
    if let authorizer {
      mesh.clusters = (mesh.clusters ?? []) + [AuthorizerTests.cluster(authorizer, mesh), mesh.cluster("gone", endpoints: [])]
    }
    mesh.fallback = .passthrough(2)
    var mirrored = TestMesh.route(TestMesh.forward((1, 1)), matches: [RouteMatch(path: .exact(Array("/mirrored".utf8)))])
    mirrored.mirrors = [MirrorPolicy(cluster: 0, clusterName: "reviews", partsPerMillion: 1_000_000)]
    let written = TestMesh.route(TestMesh.forward((3, 1)), matches: [RouteMatch(path: .exact(Array("/entry".utf8)))])
    mesh.routes = [mirrored, written, TestMesh.route()]
    let destination = TCPRoute(origin: nil, destinations: [WeightedDestination(cluster: 0, clusterName: "c", weight: 1)])
    mesh.tcp = [
      TCPRouteTable(ports: [
        TCPRouteTable.PortTable(
          port: TestMesh.databasePort,
          services: [0, 3].map { cluster in
            let destination = WeightedDestination(cluster: cluster, clusterName: "c", weight: 1)
            return TCPService(
              host: serviceName, protocol: spoken, address: [], routes: [TCPRoute(origin: nil, destinations: [destination])])
          },
          hosts: NameIndex([(Array("mysqldb".utf8), 0), (Array("entry".utf8), 1)]), serverNames: [])
      ])
    ]
    var edge = GatewayListener(port: 8000, gateways: ["default/edge"], localWorkload: 0, table: mesh.table(port: 8000))
    if !spoken.isHTTP { edge.role = .tcp([destination]) }
    edge.access = edgeAccess
    mesh.gateways = [edge]

    var inbound = mesh.cluster("inbound", endpoints: [TestMesh.endpoint(port, key: 3, isLocal: true, workload: 1)])
    inbound.connectionPool = limits
    inbound.protocol = spoken
    var workload = TestMesh.local(
      "reviews", workload: 1, ports: [WorkloadRecord.Port(name: "main", servicePort: 80, port: port, protocol: spoken)])
    workload.services = [0]
    workload.servicePorts = [80]
    workload.insert(rate)
    workload.insert(meshRate)
    workload.access = access
    workload.inbound = [0]
    workload.listeners = [
      WorkloadListener(bind: "127.0.0.1", port: 9443, role: .inbound(speaks: spoken, cluster: 0, tls: nil))
    ]
    mesh.locals = [mesh.snapshot.localWorkloads[0], workload]
    for index in 0..<2 where authorizer != nil {
      mesh.locals?[index].calledServices = [AuthorizerTests.service: 4, AuthorizerTests.gone: 5]
    }
    mesh.inbound = [inbound]
    return ProxyState(snapshot: mesh.snapshot, listeners: kinds.map { ProxyListener($0, on: .ip(.loopback, port: 0)) })
  }

  static let ownPort = ProxyListener.Kind.sidecar(
    workload: "default/reviews-v1@n1", bind: "127.0.0.1", port: 9443)
  private static let kinds: [ProxyListener.Kind] = [
    TestMesh.client, .gateway(port: 8000), .meshInbound, TestMesh.forward, ownPort,
  ]

  /// The ports of a node, and of another whose client calls the same workload by requests and by opaque connections.
  struct Ports: Sendable {
    var own: [ProxyListener.Kind: UInt16] = [:]
    var far: [ProxyListener.Kind: UInt16] = [:]
    var application: UInt16
  }

  /// Opens all the ways, gives them to `body` on a blocking thread, and tells what the workload's side counted once that is
  /// `count` calls.
  static func open<Result: Sendable>(
    _ origin: Origin, _ spoken: PortProtocol = .http, _ limits: ConnectionPoolPolicy = ConnectionPoolPolicy(),
    _ rate: LocalRateLimit? = nil, _ meshRate: RateLimitPolicy? = nil, access: AccessPolicies = AccessPolicies(),
    options: ProxyOptions = ProxyOptions(), authorizer: UInt16? = nil, metrics: SeenMetrics? = nil,
    owners: (any ApplicationOwnership)? = nil,
    expecting count: Int, _ body: @escaping @Sendable (Ports) -> Result
  ) async throws -> (Result, [Count: Int]) {
    let bystander = Origin.text("other")
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    var state = node(
      origin.port, spoken, limits, rate, meshRate, access: access, bystander: bystander.port, authorizer: authorizer)
    state.options = options
    state.application = { _ in owners }
    let client = try authority.identity("client", bundle: bundle)
    state.identities = ProxyIdentities([
      "default/client@n1": client, "default/reviews-v1@n1": try authority.identity("reviews", bundle: bundle),
    ])
    let runtime = try ProxyRuntime(workers: 1, serving: state, seed: 7)
    if meshRate != nil { runtime.budgets.borrow(from: LoneLender()) }
    let published = await runtime.publish(state)
    #expect(published.failures.isEmpty)
    var ports = Ports(application: origin.port)
    for kind in kinds { ports.own[kind] = published.address(of: kind)?.port }

    let route = Endpoint.MeshRoute(
      address: "127.0.0.1", port: ports.own[.meshInbound] ?? 0,
      serverName: "\(origin.port).reviews-v1.default.workload.mesh", identity: TestMesh.identity("reviews"))
    var mesh = TestMesh.database([TestMesh.endpoint(origin.port, mesh: route)])
    mesh.clusters?[0].protocol = spoken
    let farState = ProxyState(
      snapshot: mesh.snapshot,
      listeners: [TestMesh.client, TestMesh.forward].map { ProxyListener($0, on: .ip(.loopback, port: 0)) },
      identities: ProxyIdentities(["default/client@n1": client]))
    let far = try ProxyRuntime(workers: 1, serving: farState, seed: 7)
    let farPublished = await far.publish(farState)
    for kind in [TestMesh.client, TestMesh.forward] { ports.far[kind] = farPublished.address(of: kind)?.port }

    let all = ports
    let result = await blocking { body(all) }
    var counts = Self.counts(await runtime.statistics(), spoken)
    for _ in 0..<400 where counts.values.reduce(0, +) < count {
      try await Task.sleep(for: .milliseconds(5))
      counts = Self.counts(await runtime.statistics(), spoken)
    }
    metrics?.take(await runtime.statistics(), refusals: await runtime.refusalLines())
    await far.stop()
    await runtime.stop()
    return (result, counts)
  }

  /// What the workload's node showed at last.
  final class SeenMetrics: Sendable {
    private let seen = Mutex<(families: [MetricFamily], refusals: [String])>(([], []))
    func take(_ statistics: ProxyStatistics, refusals: [String]) { seen.withLock { $0 = (statistics.metrics, refusals) } }
    var families: [MetricFamily] { seen.withLock { $0.families } }
    var refusals: [String] { seen.withLock { $0.refusals } }
  }

  private static func counts(_ statistics: ProxyStatistics, _ spoken: PortProtocol) -> [Count: Int] {
    let name = spoken.isHTTP ? "istio_requests_total" : "istio_tcp_connections_closed_total"
    guard let family = statistics.metrics.first(where: { $0.name == name }) else { return [:] }
    var counts: [Count: Int] = [:]
    for series in family.series {
      func label(_ name: String) -> String { family.labelNames.firstIndex(of: name).map { series.labelValues[$0] } ?? "" }
      guard label("reporter") == "destination", case .number(let value) = series.value else { continue }
      #expect(label("destination_workload") == "reviews-v1")
      counts[Count(status: label("response_code"), flags: label("response_flags")), default: 0] += Int(value)
    }
    return counts
  }

  // MARK: Requests

  /// The status that one request by this way is answered with; of a mirrored one that of the request itself.
  static func ask(_ way: Way, _ ports: Ports) -> Int? { send(way, ports).response()?.status }

  /// A client that has sent a request by this way.
  static func send(_ way: Way, _ ports: Ports, with fields: String = "") -> TestClient {
    func get(_ port: UInt16?, _ path: String = "/", host: String = "reviews") -> TestClient {
      let client = TestClient(port: port ?? 0)
      client.wire.send("GET \(path) HTTP/1.1\r\nHost: \(host)\r\n\(fields)\r\n")
      return client
    }
    return switch way {
    case .outbound: get(ports.own[TestMesh.client])
    case .address: get(ports.own[TestMesh.client], host: "127.0.0.1:\(ports.application)")
    case .serviceEntry: get(ports.own[TestMesh.client], "/entry")
    case .gateway: get(ports.own[.gateway(port: 8000)])
    case .mirror: get(ports.own[TestMesh.client], "/mirrored")
    case .mesh: get(ports.far[TestMesh.client])
    case .sidecar: get(ports.own[ownPort])
    }
  }

  @Test(arguments: Way.allCases) func `a rate limit holds for requests`(by way: Way) async throws {
    let origin = Origin.text("here")
    let limit = LocalRateLimit(bucket: LocalRateLimit.Bucket(maxTokens: 1, fillInterval: .seconds(3600)))
    let (statuses, counts) = try await Self.open(origin, .http, ConnectionPoolPolicy(), limit, expecting: 2) { ports in
      (0..<2).map { _ in Self.ask(way, ports) }
    }
    #expect(statuses == [200, way == .mirror ? 200 : 429])
    #expect(origin.requests.count == 1)
    #expect(counts == [Count(status: "200", flags: "-"): 1, Count(status: "429", flags: "RL"): 1])
  }

  /// Takes every listener for another user's.
  private struct OnlyStrangers: ApplicationOwnership {
    func owner(at address: SocketAddress, seen user: UInt32?) -> ListenerOwner { .stranger(7) }
    func runs(as user: UInt32) -> Bool { false }
  }

  @Test(arguments: Way.allCases, [PortProtocol.http, .http2])
  func `a stranger on the port gets no request`(by way: Way, in spoken: PortProtocol) async throws {
    let origin = Origin.text("here")
    let (status, _) = try await Self.open(origin, spoken, owners: OnlyStrangers(), expecting: 1) { Self.ask(way, $0) }
    #expect(status == (way == .mirror ? 200 : 503))
    #expect(origin.connections == 0)
  }

  @Test(arguments: OpaqueWay.allCases) func `a stranger on the port gets no connection`(by way: OpaqueWay) async throws {
    let origin = Origin.text("here")
    let (isReached, _) = try await Self.open(origin, .tcp, owners: OnlyStrangers(), expecting: 0) { Self.reaches(way, $0) }
    #expect(!isReached && origin.connections == 0)
  }

  @Test(arguments: Way.allCases) func `a limit of requests at once holds`(by way: Way) async throws {
    let origin = Origin.text("here")
    let (status, counts) = try await Self.open(origin, .http, ConnectionPoolPolicy(maxRequests: 0), expecting: 1) { ports in
      Self.ask(way, ports)
    }
    #expect(status == (way == .mirror ? 200 : 503))
    #expect(origin.requests.isEmpty)
    #expect(counts == [Count(status: "503", flags: "UO"): 1])
  }

  @Test(arguments: Way.allCases) func `a limit of connections holds beside what came by another way`(by way: Way) async throws {
    let origin = Origin { origin, wire in
      _ = wire.receive(until: "\r\n\r\n")
      origin.awaitPermission()
      wire.send("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
      _ = wire.receive()
    }
    let (statuses, counts) = try await Self.open(
      origin, .http, ConnectionPoolPolicy(maxConnections: 1, maxPendingRequests: 0), expecting: 2
    ) { ports in
      let first = TestClient(port: (way == .sidecar ? ports.own[TestMesh.client] : ports.own[Self.ownPort]) ?? 0)
      first.wire.send("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n")
      origin.awaitConnection()
      let second = Self.ask(way, ports)
      origin.permit()
      return [first.response()?.status, second]
    }
    #expect(statuses == [200, way == .mirror ? 200 : 503])
    #expect(origin.connections == 1)
    #expect(counts == [Count(status: "200", flags: "-"): 1, Count(status: "503", flags: "UO"): 1])
  }

  // MARK: Opaque connections

  /// Whether the application answers on a connection by this way.
  static func reaches(_ way: OpaqueWay, _ ports: Ports) -> Bool { connect(way, ports) != nil }

  /// A connection by this way on which the application has answered.
  static func connect(_ way: OpaqueWay, _ ports: Ports) -> Wire? {
    func echo(_ port: UInt16?, connectingTo target: String? = nil) -> Wire? {
      let wire = Wire.connect(port: port ?? 0)
      if let target {
        wire.send("CONNECT \(target) HTTP/1.1\r\nHost: \(target)\r\n\r\n")
        guard wire.receive(until: "\r\n\r\n").contains(" 200 ") else { return nil }
      }
      wire.send("hello.")
      return wire.receive(until: "hello.") == "hello." ? wire : nil
    }
    return switch way {
    case .forward: echo(ports.own[TestMesh.forward])
    case .connect: echo(ports.own[TestMesh.client], connectingTo: "mysqldb:3306")
    case .address: echo(ports.own[TestMesh.client], connectingTo: "127.0.0.1:\(ports.application)")
    case .serviceEntry: echo(ports.own[TestMesh.client], connectingTo: "entry:3306")
    case .gateway: echo(ports.own[.gateway(port: 8000)])
    case .mesh: echo(ports.far[TestMesh.forward])
    case .sidecar: echo(ports.own[ownPort])
    }
  }

  @Test(arguments: OpaqueWay.allCases) func `a limit of connections holds for opaque ones`(by way: OpaqueWay) async throws {
    for limit in [0, 1] {
      let origin = Origin.echo()
      let (isReached, counts) = try await Self.open(origin, .tcp, ConnectionPoolPolicy(maxConnections: limit), expecting: 1) {
        Self.reaches(way, $0)
      }
      #expect(isReached == (limit == 1))
      #expect(origin.connections == limit)
      #expect(counts.values.reduce(0, +) == 1)
    }
  }
}
