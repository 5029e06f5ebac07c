import Dispatch
import Glibc
import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import TestSupport
import Testing

/// Another node that is gone without a word: no reset, no answer, packets into the void.
@Suite("Silent nodes", .serialized) struct SilentNodeTests {
  private static let get = "GET / HTTP/1.1\r\nHost: reviews\r\n\r\n"

  /// Carries connections to a port until it is cut; then nothing passes any more, and nobody hears of it.
  private final class Line: Sendable {
    private let isCut = Mutex(false)
    private let ends = Mutex<[Wire]>([])
    private let isHeld = Mutex(false)
    /// As the kernel does with new connections until the process that has the port accepts them.
    func hold(_ isOn: Bool) { isHeld.withLock { $0 = isOn } }
    private let isInGap = Mutex(false)
    /// Bytes wait until the gap is over, as they do in the sender's kernel.
    func gap(_ isOn: Bool) { isInGap.withLock { $0 = isOn } }
    var hasConnection: Bool { ends.withLock { !$0.isEmpty } }
    func cut() { isCut.withLock { $0 = true } }
    /// Whether the caller's node has reset its connections. After an orderly close its kernel would go on sending.
    var isReset: Bool {
      ends.withLock { $0 }.allSatisfy { end in
        var hangUp = pollfd(fd: end.descriptor, events: 0, revents: 0)
        return poll(&hangUp, 1, 60_000) > 0
      }
    }

    /// As the kernel does for a process that is killed.
    func close() { for end in ends.withLock({ $0 }) { end.closeNow() } }

    private func carry(_ from: Wire, _ to: Wire) {
      while true {
        let bytes = from.receive()
        while isInGap.withLock({ $0 }) { poll(nil, 0, 10) }
        if isCut.withLock({ $0 }) {
          // Nothing is said to either side for longer than the test takes.
          poll(nil, 0, 15_000)
          return
        }
        if bytes.isEmpty || !to.send(bytes) { return }
      }
    }

    func relay(to port: UInt16) -> Origin {
      Origin { _, near in
        self.ends.withLock { $0.append(near) }
        while self.isHeld.withLock({ $0 }) { poll(nil, 0, 10) }
        let far = Wire.connect(port: port)
        Origin.thread { self.carry(far, near) }
        self.carry(near, far)
      }
    }
  }

  /// Runs `calls` against a node whose service has one endpoint of its own, and one on the node behind the line.
  ///
  /// - Parameter isHereOnThirdNode: the first of these endpoints is on a further node instead.
  private func withTwoNodes<Result: Sendable>(
    distant: Origin, here: Origin, isHereOnThirdNode: Bool = false, retry: RetryPolicy? = .istioDefault,
    change: (inout TestMesh) -> Void = { _ in },
    calls: @escaping @Sendable (UInt16, Line) -> Result
  ) async throws -> Result {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let server = MeshHopTests.server(distant.port, try authority.identity("reviews", bundle: bundle))
    let far = try ProxyRuntime(workers: 1, serving: server)
    let line = Line()
    let relay = line.relay(to: await far.publish(server).address(of: .meshInbound)?.port ?? 0)

    var mesh = TestMesh()
    mesh.retry = retry
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews", node: "n2"))
    let route = Endpoint.MeshRoute(
      address: "127.0.0.1", port: relay.port, serverName: "\(distant.port).reviews-v1.default.workload.mesh",
      identity: TestMesh.identity("reviews"))
    mesh.endpoints = [
      TestMesh.endpoint(distant.port, key: 1, mesh: route, workload: 1), TestMesh.endpoint(here.port, key: 2),
    ]
    let beside = MeshHopTests.server(here.port, try authority.identity("reviews", bundle: bundle))
    let third = isHereOnThirdNode ? try ProxyRuntime(workers: 1, serving: beside) : nil
    if let port = await third?.publish(beside).address(of: .meshInbound)?.port {
      let route = Endpoint.MeshRoute(
        address: "127.0.0.1", port: port, serverName: "\(here.port).reviews-v1.default.workload.mesh", identity: route.identity)
      mesh.endpoints[1] = TestMesh.endpoint(here.port, key: 2, mesh: route, workload: 1)
    }
    change(&mesh)
    var client = mesh.state()
    client.identities = ProxyIdentities(["default/client@n1": try authority.identity("client", bundle: bundle)])
    let near = try ProxyRuntime(workers: 1, serving: client, seed: 7)
    let port = await near.publish(client).address(of: TestMesh.client)?.port ?? 0
    let result = await blocking { calls(port, line) }
    await near.stop()
    await far.stop()
    await third?.stop()
    withExtendedLifetime((distant, here, relay)) {}
    return result
  }

  @Test func `requests under way on a node that falls silent are answered by another`() async throws {
    let (answers, isReset) = try await withTwoNodes(distant: .text("distant"), here: .text("here")) { port, line in
      let clients = (0..<8).map { _ in TestClient(port: port) }
      func ask() -> [String] {
        for client in clients { client.wire.send(Self.get) }
        return clients.map { String(decoding: $0.response()?.body ?? [], as: UTF8.self) }
      }
      let before = ask() + ask()
      line.cut()
      return ([Set(before).sorted(), ask(), ask()], line.isReset)
    }
    #expect(answers == [["distant", "here"], Array(repeating: "here", count: 8), Array(repeating: "here", count: 8)])
    #expect(isReset)
  }

  /// Only a call that avoids the distant endpoint goes to the one here.
  private static func preferDistant(_ mesh: inout TestMesh) { mesh.endpoints[1].priority = 1 }

  enum SecondAttempt: CaseIterable { case hangs, fails, failsAtAnotherNode }

  @Test(arguments: SecondAttempt.allCases)
  func `a GET is answered by its first attempt if the second gets no answer`(second: SecondAttempt) async throws {
    let here = Origin { origin, wire in
      origin.record(wire.receive())
      if second == .hangs { _ = wire.receiveAll() }
    }
    let answer = try await withTwoNodes(
      distant: .text("distant"), here: here, isHereOnThirdNode: second == .failsAtAnotherNode, change: Self.preferDistant
    ) { port, line in
      let client = TestClient(port: port)
      _ = client.request(Self.get)
      line.gap(true)
      client.wire.send(Self.get)
      // A third attempt shows that the node has seen the second one fail.
      try? eventually("further attempts") {
        here.requests.count >= (second == .hangs ? 1 : 2) || client.wire.hasBytes(within: 0)
      }
      line.gap(false)
      return String(decoding: client.response()?.body ?? [], as: UTF8.self)
    }
    #expect(answer == "distant" && !here.requests.isEmpty)
  }

  @Test(arguments: ["PUT", "DELETE", "POST"])
  func `a write waits out a gap that a GET leaves, also if its policy retries resets`(method: String) async throws {
    let (distant, here) = (Origin.text("distant"), Origin.text("here"))
    let retry = RetryPolicy(attempts: 2, conditions: [.reset, .gatewayError], statusCodes: [])
    let answers = try await withTwoNodes(distant: distant, here: here, retry: retry, change: Self.preferDistant) { port, line in
      let (writer, reader) = (TestClient(port: port), TestClient(port: port))
      _ = reader.request(Self.get)
      line.gap(true)
      writer.wire.send("\(method) / HTTP/1.1\r\nHost: reviews\r\nContent-Length: 0\r\n\r\n")
      let read = reader.request(Self.get)
      line.gap(false)
      return [read, writer.response()].map { String(decoding: $0?.body ?? [], as: UTF8.self) }
    }
    #expect(answers == ["here", "distant"] && here.requests.count == 1)
  }

  @Test func `the last bytes of a WebSocket arrive before its reset`() async throws {
    let distant = Origin { _, wire in
      _ = wire.receive(until: "\r\n\r\n")
      wire.send("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
      _ = wire.receive()
      wire.send("farewell")
      wire.reset()
    }
    let farewells = try await withTwoNodes(distant: distant, here: .text("here"), change: Self.preferDistant) { port, _ in
      (0..<50).map { _ in
        let wire = Wire.connect(port: port)
        wire.send("GET / HTTP/1.1\r\nHost: reviews\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        _ = wire.receive(until: "\r\n\r\n")
        wire.send("!")
        return wire.receiveAll()
      }
    }
    #expect(Set(farewells) == ["farewell"])
  }

  /// Sends requests, and loses the node once its application holds all that went there. Returns how many it held, and how many failed.
  private func loseNode(
    holding method: String, silently: Bool, retry: RetryPolicy? = .istioDefault, change: (inout TestMesh) -> Void = { _ in }
  ) async throws -> (held: Int, failed: Int) {
    let (count, arrivals) = (32, DispatchSemaphore(value: 0))
    let distant = Origin { origin, wire in
      origin.record(wire.receive())
      arrivals.signal()
      _ = wire.receiveAll()
    }
    let here = Origin.serving { _ in
      arrivals.signal()
      return HTTPResponse(status: 200, text: "here")
    }
    return try await withTwoNodes(distant: distant, here: here, retry: retry, change: change) { port, line in
      let clients = (0..<count).map { _ in TestClient(port: port) }
      for client in clients { client.wire.send("\(method) / HTTP/1.1\r\nHost: reviews\r\nContent-Length: 0\r\n\r\n") }
      for _ in clients { _ = arrivals.wait(timeout: .testTimeout) }
      if silently { line.cut() } else { line.close() }
      return (distant.requests.count, clients.count { $0.response()?.status != 200 })
    }
  }

  @Test(arguments: [true, false])
  func `safe requests that a node was working on when it was lost are answered by another`(silently: Bool) async throws {
    let (held, failed) = try await loseNode(holding: "GET", silently: silently)
    #expect(held > 0 && failed == 0)
  }

  @Test(arguments: ["PUT", "DELETE", "POST"])
  func `a write that a lost node was working on is not sent again`(method: String) async throws {
    let (held, failed) = try await loseNode(holding: method, silently: false)
    #expect(held > 0 && failed == held)
  }

  @Test func `another authorizer is asked when the node of the first is lost`() async throws {
    let application = Origin.text("allowed")
    let (held, failed) = try await loseNode(holding: "POST", silently: false) { mesh in
      let port = WorkloadRecord.Port(name: "http", servicePort: 80, port: application.port, protocol: .http)
      let authorizer = ExternalAuthorizer(service: AuthorizerTests.service, form: .http(ExternalAuthorizer.HTTPForm()))
      var workload = TestMesh.local("client", workload: 0, ports: [port])
      workload.access = AuthorizerTests.access([(nil, authorizer)])
      workload.calledServices = [AuthorizerTests.service: 1]
      mesh.locals = [workload]
      let endpoint = TestMesh.endpoint(application.port, key: 3, isLocal: true, workload: 0)
      mesh.clusters = [mesh.cluster(endpoints: [endpoint]), mesh.cluster("authorizer")]
    }
    withExtendedLifetime(application) {}
    #expect(held > 0)
    #expect(failed == 0)
  }

  @Test func `without retries a request that a lost node was working on fails`() async throws {
    #expect(try await loseNode(holding: "GET", silently: false, retry: nil).failed > 0)
  }

  /// Two clusters have only the distant endpoint, whose node is out of sight. The one for `/hurry` has a short `connectTimeout`.
  private static func addPatientAndHurriedClusters(_ mesh: inout TestMesh) {
    mesh.endpoints.removeLast()
    mesh.endpoints[0].health = .unreachable
    mesh.connectionPool.connectTimeout = .seconds(120)
    let patient = mesh.cluster()
    mesh.connectionPool.connectTimeout = .milliseconds(200)
    mesh.clusters = [patient, mesh.cluster("hurried")]
    mesh.routes = [
      TestMesh.route(TestMesh.forward((1, 1)), matches: [RouteMatch(path: .exact(Array("/hurry".utf8)))]), TestMesh.route(),
    ]
  }

  @Test func `a request waits for a node that restarts, each as long as its own connectTimeout says`() async throws {
    let statuses = try await withTwoNodes(
      distant: .text("distant"), here: .text("here"), change: Self.addPatientAndHurriedClusters
    ) { port, line in
      line.hold(true)
      let patient = TestClient(port: port)
      patient.wire.send("POST / HTTP/1.1\r\nHost: reviews\r\nContent-Length: 0\r\n\r\n")
      try? eventually("a connection to the node") { line.hasConnection }
      let hurried = TestClient(port: port)
      hurried.wire.send("GET /hurry HTTP/1.1\r\nHost: reviews\r\n\r\n")
      let refusal = hurried.response()?.status
      // The restart takes longer than a silent host is waited for.
      poll(nil, 0, 1_500)
      line.hold(false)
      return [refusal, patient.response()?.status]
    }
    #expect(statuses == [503, 200])
  }
}
