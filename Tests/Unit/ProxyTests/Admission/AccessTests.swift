import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import Testing

/// Who may call a workload, by every way that leads into it.
@Suite("Access", .serialized) struct AccessTests {
  // MARK: Policies

  private static func rule(_ tests: AttributeTest...) -> AuthorizationRule {
    AuthorizationRule(
      sources: [], operations: [], conditions: tests, origin: .init(namespace: "default", policy: "viewer", rule: 0))
  }
  private static func has(_ attribute: CallAttribute, _ value: String) -> AttributeTest {
    AttributeTest(attribute, any: [.exact(Array(value.utf8))])
  }
  private static let byClient = rule(has(.principal, "cluster.local/ns/default/sa/client"))

  /// Admits what a rule matches, and nobody else.
  private static func allow(_ requests: [AuthorizationRule], connections: [AuthorizationRule]? = nil) -> AccessPolicies {
    var access = AccessPolicies()
    access.requests.allow = AuthorizationRules(requests)
    access.connections.allow = AuthorizationRules(connections ?? requests)
    return access
  }

  private static var strict: AccessPolicies {
    var access = AccessPolicies()
    access.mutualTLS.isStrict = true
    return access
  }

  // MARK: Every way

  @Test(arguments: WaysInTests.Way.allCases)
  func `a workload that allows nobody is reached by no request`(by way: WaysInTests.Way) async throws {
    let origin = Origin.text("here")
    let (status, counts) = try await WaysInTests.open(origin, access: Self.allow([]), expecting: 1) { WaysInTests.ask(way, $0) }
    #expect(status == (way == .mirror ? 200 : 403))
    #expect(origin.requests.isEmpty)
    #expect(counts == [WaysInTests.Count(status: "403", flags: "-"): 1])
  }

  @Test(arguments: WaysInTests.Way.allCases)
  func `a caller is known by what it proves, whatever way it comes`(by way: WaysInTests.Way) async throws {
    let origin = Origin.text("here")
    let (status, _) = try await WaysInTests.open(origin, access: Self.allow([Self.byClient]), expecting: 1) {
      WaysInTests.ask(way, $0)
    }
    #expect(status == (way == .sidecar ? 403 : 200))
    #expect(origin.requests.count == (way == .sidecar ? 0 : 1))
  }

  @Test(arguments: WaysInTests.OpaqueWay.allCases)
  func `the same holds for opaque connections`(by way: WaysInTests.OpaqueWay) async throws {
    for (access, isAllowed) in [(Self.allow([]), false), (Self.allow([Self.byClient]), way != .sidecar)] {
      let origin = Origin.echo()
      let (isReached, counts) = try await WaysInTests.open(origin, .tcp, access: access, expecting: 1) {
        WaysInTests.reaches(way, $0)
      }
      #expect(isReached == isAllowed)
      #expect(origin.connections == (isAllowed ? 1 : 0))
      #expect(counts.values.reduce(0, +) == 1)
    }
  }

  @Test func `where mutual TLS is demanded a plain connection ends, and workloads go on`() async throws {
    let origin = Origin.text("here")
    let (statuses, _) = try await WaysInTests.open(origin, access: Self.strict, expecting: 3) { ports -> [Int?] in
      let ways: [WaysInTests.Way] = [.sidecar, .outbound, .mesh, .gateway]
      return ways.map { WaysInTests.ask($0, ports) }
    }
    #expect(statuses == [nil, 200, 200, 200])
  }

  // MARK: What is asked for

  @Test func `method and path decide, and the log names the rule`() async throws {
    let origin = Origin.text("here")
    let lines = LogLines()
    var options = ProxyOptions()
    options.accessLog = { lines.add($0) }
    var access = Self.allow([Self.rule(Self.has(.method, "GET"), Self.has(.path, "/open"))])
    access.requests.deny = AuthorizationRules([Self.rule(Self.has(.header(Array("x-kind".utf8)), "bad"))])
    let (answers, _) = try await WaysInTests.open(origin, access: access, options: options, expecting: 5) {
      ports -> [HTTPResponse?] in
      let client = TestClient(port: ports.own[TestMesh.client] ?? 0)
      return [
        "GET /open?a HTTP/1.1\r\nHost: reviews\r\n\r\n", "GET /x/../open HTTP/1.1\r\nHost: reviews\r\n\r\n",
        "GET /open HTTP/1.1\r\nHost: reviews\r\nX-Kind: bad\r\n\r\n",
        "POST /open HTTP/1.1\r\nHost: reviews\r\nContent-Length: 0\r\n\r\n",
        "POST /a.B/C HTTP/1.1\r\nHost: reviews\r\nContent-Type: application/grpc\r\nContent-Length: 0\r\n\r\n",
      ].map { client.request($0) }
    }
    #expect(answers.map { $0?.status } == [200, 200, 403, 403, 200])
    #expect(answers[2]?.body == Array("RBAC: access denied".utf8))
    #expect(answers[4]?.headers.first { $0.name == "grpc-status" }?.value == "7")
    #expect(origin.requests.count == 2)
    #expect(lines.text.contains("rbac_access_denied_matched_policy[ns[default]-policy[viewer]-rule[0]]"), "\(lines.text)")
    #expect(lines.text.contains("rbac_access_denied_matched_policy[none]"))
  }

  /// A client whose calls of a workload of its own node go by a port that nobody declares a protocol for.
  private static func undeclared(_ port: UInt16, _ access: AccessPolicies) -> TestMesh {
    var mesh = TestMesh(endpoints: [TestMesh.endpoint(port, isLocal: true, workload: 1)])
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews"))
    var cluster = mesh.cluster()
    cluster.protocol = .auto
    mesh.clusters = [cluster]
    let destination = WeightedDestination(cluster: 0, clusterName: cluster.name, weight: 1)
    let service = TCPService(
      host: cluster.host, protocol: .auto, address: [], routes: [TCPRoute(origin: nil, destinations: [destination])])
    let table = TCPRouteTable.PortTable(
      port: 80, services: [service], hosts: NameIndex([(Array("reviews".utf8), 0)]), serverNames: [])
    mesh.tcp = [TCPRouteTable(ports: [table])]
    var workload = TestMesh.local(
      "reviews", workload: 1, ports: [WorkloadRecord.Port(name: "any", servicePort: 80, port: port, protocol: .auto)])
    workload.services = [0]
    workload.access = access
    mesh.locals = [mesh.snapshot.localWorkloads[0], workload]
    return mesh
  }

  /// A rule about requests lets no opaque connection in, but a connection may carry requests.
  @Test func `requests inside a connection are judged by themselves`() async throws {
    let access = Self.allow([Self.rule(Self.has(.method, "GET"))], connections: [])
    let forward = ProxyListener.Kind.forward(workload: "default/client@n1", host: "reviews", port: 80)
    for kind in [forward, TestMesh.client] {
      let origin = Origin.text("here")
      let (answers, _) = try await Self.undeclared(origin.port, access).serve(kind) { port -> [String] in
        ["GET / HTTP/1.1\r\nHost: reviews\r\n\r\n", "POST / HTTP/1.1\r\nHost: reviews\r\n\r\n", "\u{1}\u{2}\r\n"].map { text in
          let wire = Wire.connect(port: port)
          if kind == TestMesh.client {
            wire.send("CONNECT reviews:80 HTTP/1.1\r\nHost: reviews:80\r\n\r\n")
            guard wire.receive(until: "\r\n\r\n").contains(" 200 ") else { return "no connection" }
          }
          wire.send(text)
          return String(wire.receive(until: "\r\n").prefix(12))
        }
      }
      #expect(answers == ["HTTP/1.1 200", "HTTP/1.1 403", ""])
      #expect(origin.requests.count == 1)
    }
  }

  // MARK: Changes

  @Test func `a change holds for the next request and for connections that are open`() async throws {
    for spoken in [PortProtocol.http, .tcp] {
      let origin = spoken == .http ? Origin.text("here") : Origin.echo()
      let bystander = Origin.text("other")
      func state(_ access: AccessPolicies) -> ProxyState {
        WaysInTests.node(origin.port, spoken, access: access, bystander: bystander.port)
      }
      let runtime = try ProxyRuntime(workers: 1, serving: state(AccessPolicies()), seed: 7)
      let published = await runtime.publish(state(AccessPolicies()))
      let port = published.address(of: spoken == .http ? TestMesh.client : TestMesh.forward)?.port ?? 0
      let wire = Wire.connect(port: port)
      let sent = spoken == .http ? "GET / HTTP/1.1\r\nHost: reviews\r\n\r\n" : "hello."
      let answer = spoken == .http ? "here" : "hello."
      func ask(until end: String) async -> String {
        await blocking {
          wire.send(sent)
          return wire.receive(until: end)
        }
      }
      #expect(await ask(until: answer).hasSuffix(answer))
      _ = await runtime.publish(state(Self.allow([Self.byClient])))
      #expect(await ask(until: answer).hasSuffix(answer))
      _ = await runtime.publish(state(Self.allow([])))
      let last = await ask(until: "access denied")
      #expect(spoken == .http ? last.hasPrefix("HTTP/1.1 403 ") : last.isEmpty, "\(last)")
      await runtime.stop()
    }
  }
}
