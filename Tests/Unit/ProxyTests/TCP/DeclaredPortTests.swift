import Glibc
import HTTP2
import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import TestSupport
import Testing

/// Opaque connections to ports that speak HTTP: by declaration, where nothing has to be guessed, and without one.
@Suite("Declared ports", .serialized) struct DeclaredPortTests {
  private static let forward = ProxyListener.Kind.forward(workload: "default/client@n1", host: "reviews", port: 80)
  private static let connect = "CONNECT reviews:80 HTTP/1.1\r\nhost: reviews:80\r\n\r\n"
  private static let established = "HTTP/1.1 200 Connection Established\r\n\r\n"

  /// A service whose requests all go to the last of its endpoints.
  private static func mesh(_ endpoints: [Endpoint], speaks declared: PortProtocol) -> TestMesh {
    var mesh = TestMesh(endpoints: endpoints)
    var cluster = mesh.cluster()
    var subset = mesh.cluster("reviews-v3", endpoints: [endpoints[endpoints.count - 1]])
    cluster.protocol = declared
    subset.protocol = declared
    mesh.clusters = [cluster, subset]
    mesh.routes = [TestMesh.route(TestMesh.forward((1, 1)))]
    let destination = WeightedDestination(cluster: 0, clusterName: cluster.name, weight: 1)
    let service = TCPService(
      host: cluster.host, protocol: declared, address: [], routes: [TCPRoute(origin: nil, destinations: [destination])])
    mesh.tcp = [
      TCPRouteTable(ports: [
        TCPRouteTable.PortTable(
          port: 80, services: [service], hosts: NameIndex([(Array("reviews".utf8), 0)]), serverNames: [])
      ])
    ]
    return mesh
  }

  private static func total(_ statistics: ProxyStatistics, _ name: String) -> Double {
    MeshTestStatistics.total(statistics, name)
  }

  /// An HTTP/2 server says its SETTINGS as soon as somebody has connected (RFC 9113 3.4).
  private static func grpc(_ version: String) -> Origin {
    .http2 { peer, id in
      peer.respond(id, headers: ["content-type": "application/grpc"], body: Array(version.utf8), trailers: ["grpc-status": "0"])
    }
  }

  private static let call =
    "POST /Reviews/Get HTTP/1.1\r\nHost: reviews\r\nContent-Type: application/grpc\r\nTE: trailers\r\n\r\n"

  @Test(arguments: [(PortProtocol.grpc, true), (.grpc, false), (.auto, true), (.auto, false)])
  func `calls of gRPC have their routes although the servers speak first`(
    declared: PortProtocol, byConnect: Bool
  ) async throws {
    let (other, routed) = (Self.grpc("v2"), Self.grpc("v3"))
    let mesh = Self.mesh([TestMesh.endpoint(other.port), TestMesh.endpoint(routed.port, key: 2)], speaks: declared)
    let kind = byConnect ? TestMesh.client : Self.forward
    let (answers, statistics) = try await mesh.serve(kind) { port -> [String: Int] in
      var answers: [String: Int] = [:]
      for _ in 0..<20 {
        let wire = Wire.connect(port: port)
        if byConnect {
          wire.send(Self.connect)
          guard wire.receive(until: "\r\n\r\n") == Self.established else { return ["not established": 1] }
        }
        // Time for a server to be heard first, if it is called.
        poll(nil, 0, 20)
        let client = HTTP2Peer(.client, over: wire)
        for _ in 0..<50 { answers[client.request(Self.call, body: [0, 0, 0, 0, 0]).text, default: 0] += 1 }
      }
      return answers
    }
    #expect(answers == ["v3": 1_000])
    #expect(other.requests.isEmpty)
    if declared == .grpc { #expect(other.connections == 0) }
    #expect(Self.total(statistics, "istio_requests_total") == 1_000)
    #expect(Self.total(statistics, "istio_tcp_connections_opened_total") == 0)
  }

  /// Python's interpreters, and whether one of them has grpcio.
  private static let python = ["python3", "/usr/bin/python3"].first { system("\($0) -c 'import grpc' 2>/dev/null") == 0 }

  @Test(
    .enabled(if: python != nil, "no Python with grpcio"),
    arguments: [(PortProtocol.grpc, true), (.grpc, false), (.auto, true), (.auto, false)])
  func `Python's gRPC has its routes through http_proxy and through a forwarded port`(
    declared: PortProtocol, byConnect: Bool
  ) async throws {
    let ports = [closedPort(), closedPort()]
    let mesh = Self.mesh([TestMesh.endpoint(ports[0]), TestMesh.endpoint(ports[1], key: 2)], speaks: declared)
    let (said, statistics) = try await mesh.serve(byConnect ? TestMesh.client : Self.forward) { port -> String in
      // Whatever proxies the environment of this test names are not meant.
      let proxy = "env -u no_proxy -u https_proxy -u grpc_proxy http_proxy=\(byConnect ? "http://127.0.0.1:\(port)" : "")"
      let target = byConnect ? "reviews:80" : "127.0.0.1:\(port)"
      let script = "\(PythonPeer.script("grpc_routes")) all \(ports[0]) \(ports[1]) \(target) 1000"
      let command = "\(proxy) timeout 120 \(Self.python ?? "") \(script) 2>&1"
      guard let pipe = popen(command, "r") else { return "" }
      defer { pclose(pipe) }
      var bytes = [UInt8](repeating: 0, count: 65_536)
      let count = fread(&bytes, 1, bytes.count, pipe)
      return String(decoding: bytes[..<count], as: UTF8.self)
    }
    #expect(said == "v3=1000\n")
    #expect(Self.total(statistics, "istio_requests_total") == 1_000)
    #expect(Self.total(statistics, "istio_tcp_connections_opened_total") == 0)
  }

  @Test func `on a declared port nobody is called before there is a request`() async throws {
    let origin = Origin { _, wire in wire.send("220 mail.example ESMTP\r\n") }
    let mesh = Self.mesh([TestMesh.endpoint(origin.port)], speaks: .http)
    let (heard, statistics) = try await withGrowingLimit(for: "a client to go", fromMilliseconds: 50) {
      limit -> ([String], ProxyStatistics)? in
      var options = ProxyOptions()
      options.headerTimeout = .milliseconds(limit)
      let (inTime, statistics) = try await mesh.serve(Self.forward, options: options) { port -> [String]? in
        let late = ContinuousClock.now + Duration.milliseconds(limit / 2)
        let silent = Wire.connect(port: port)
        let gone = Wire.connect(port: port)
        gone.endSending()
        guard ContinuousClock.now < late else { return nil }
        return [silent.receiveAll(), gone.receiveAll()]
      }
      guard let heard = inTime else { return nil }
      return (heard, statistics)
    }
    #expect(heard == ["", ""])
    #expect(origin.connections == 0)
    // Whoever has said nothing for too long is told of, since somebody may wonder; who has gone is not.
    #expect(Self.total(statistics, "istio_tcp_connections_opened_total") == 1)
  }

  @Test func `TLS and other protocols pass through a port that is declared HTTP`() async throws {
    let origin = Origin.echo()
    let first = [TCPForwardingTests.hello("reviews"), Array("*1\r\n$4\r\nPING\r\n".utf8)]
    let mesh = Self.mesh([TestMesh.endpoint(origin.port)], speaks: .http)
    for (kind, preamble) in [(Self.forward, ""), (TestMesh.client, Self.connect)] {
      let (echoes, statistics) = try await mesh.serve(kind) { port in
        first.map { bytes -> Bool in
          let wire = Wire.connect(port: port)
          if !preamble.isEmpty {
            wire.send(preamble)
            guard wire.receive(until: "\r\n\r\n") == Self.established else { return false }
          }
          wire.send(bytes)
          return wire.receive(count: bytes.count) == bytes
        }
      }
      #expect(echoes == [true, true])
      #expect(Self.total(statistics, "istio_tcp_connections_opened_total") == 2)
    }
  }

  @Test func `a long path is a request`() async throws {
    let origin = Origin.text("inside")
    let mesh = Self.mesh([TestMesh.endpoint(origin.port)], speaks: .auto)
    let path = "/" + String(repeating: "a", count: 12_000)
    let (answer, statistics) = try await mesh.serve(Self.forward) { port in
      TestClient(port: port).request("GET \(path) HTTP/1.1\r\nHost: reviews\r\n\r\n")
    }
    #expect(answer?.status == 200)
    #expect(Self.total(statistics, "istio_requests_total") == 1)
    #expect(Self.total(statistics, "istio_tcp_connections_opened_total") == 0)
  }

  @Test func `a long request right behind its CONNECT loses no byte`() async throws {
    let origin = Origin.text("inside")
    let mesh = Self.mesh([TestMesh.endpoint(origin.port)], speaks: .http)
    let request = "GET /\(String(repeating: "a", count: 12_000)) HTTP/1.1\r\nHost: reviews\r\nConnection: close\r\n\r\n"
    let (answer, _) = try await mesh.serve(TestMesh.client) { port in
      let wire = Wire.connect(port: port)
      wire.send(Self.connect + request)
      return wire.receiveAll()
    }
    #expect(answer.hasPrefix(Self.established + "HTTP/1.1 200") && answer.hasSuffix("inside"))
  }

  // MARK: Between nodes

  private struct Nodes {
    let near: ProxyRuntime
    let far: ProxyRuntime
    let port: UInt16
  }

  /// The client's node takes the port for `near`; that of the server has a Service that declares `far`.
  private func nodes(_ application: UInt16, near: PortProtocol, far declared: PortProtocol) async throws -> Nodes {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    var served = TestMesh()
    served.workloads = [
      TestMesh.facts("reviews-v1", "default", "reviews", node: "n2"), TestMesh.facts("client", "default", "client"),
    ]
    var local = LocalWorkload(
      workload: 0, identity: TestMesh.identity("reviews"), address: "127.0.0.1",
      ports: [WorkloadRecord.Port(name: "http", servicePort: 80, port: application, protocol: .http)], services: [0],
      outbound: 0, outboundPort: nil, isGateway: false, health: .healthy)
    local.servicePorts = [80]
    served.locals = [local]
    served.portProtocol = declared
    let server = ProxyState(
      snapshot: served.snapshot, listeners: [ProxyListener(.meshInbound, on: .ip(.loopback, port: 0))],
      identities: ProxyIdentities(["default/reviews-v1@n2": try authority.identity("reviews", bundle: bundle)]))
    let farRuntime = try ProxyRuntime(workers: 1, serving: server)
    let meshPort = await farRuntime.publish(server).address(of: .meshInbound)?.port ?? 0
    let route = Endpoint.MeshRoute(
      address: "127.0.0.1", port: meshPort, serverName: "\(application).reviews-v1.default.workload.mesh",
      identity: TestMesh.identity("reviews"))
    var mesh = Self.mesh([TestMesh.endpoint(application, mesh: route, workload: 1)], speaks: near)
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews", node: "n2"))
    let client = ProxyState(
      snapshot: mesh.snapshot, listeners: [ProxyListener(Self.forward, on: .ip(.loopback, port: 0))],
      identities: ProxyIdentities(["default/client@n1": try authority.identity("client", bundle: bundle)]))
    let nearRuntime = try ProxyRuntime(workers: 1, serving: client)
    let port = await nearRuntime.publish(client).address(of: Self.forward)?.port ?? 0
    return Nodes(near: nearRuntime, far: farRuntime, port: port)
  }

  /// As (requests, opaque connections) of the client's and of the server's node.
  private func counts(_ nodes: Nodes) async throws -> [[Double]] {
    let near = try await nodes.near.statisticsAtRest()
    let far = try await eventually("the server's node to count") {
      let far = await nodes.far.statistics()
      let counted = ["istio_requests_total", "istio_tcp_connections_closed_total"].map { Self.total(far, $0) }
      return counted == [0, 0] ? nil : far
    }
    await nodes.near.stop()
    await nodes.far.stop()
    return [near, far].map { [Self.total($0, "istio_requests_total"), Self.total($0, "istio_tcp_connections_opened_total")] }
  }

  @Test(arguments: [(PortProtocol.http, PortProtocol.http, 1), (.auto, .auto, 2), (.tcp, .http, 1)])
  func `HTTP in an opaque connection counts as HTTP on both sides that look inside`(
    near: PortProtocol, far: PortProtocol, connections: Int
  ) async throws {
    let origin = Origin.text("inside")
    let nodes = try await nodes(origin.port, near: near, far: far)
    let port = nodes.port
    let answer = await blocking { () -> String in
      let wire = Wire.connect(port: port)
      wire.send("GET / HTTP/1.1\r\nHost: reviews\r\nConnection: close\r\n\r\n")
      return wire.receiveAll()
    }
    #expect(answer.hasPrefix("HTTP/1.1 200 OK"))
    // A client's node that was told that the port is opaque counts a connection.
    #expect(try await counts(nodes) == [near == .tcp ? [0, 1] : [1, 0], [1, 0]])
    #expect(origin.connections <= connections)
  }

  @Test func `a gRPC application that says nothing of itself is called by HTTP 2 on another node, too`() async throws {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let origin = Self.grpc("v1")
    // Registered as `run` does without `--protocol`, and without a Service.
    let server = MeshHopTests.server(origin.port, try authority.identity("reviews", bundle: bundle))
    let far = try ProxyRuntime(workers: 1, serving: server)
    let meshPort = await far.publish(server).address(of: .meshInbound)?.port ?? 0
    let client = MeshHopTests.client(meshPort, origin.port, try authority.identity("client", bundle: bundle))
    let near = try ProxyRuntime(workers: 1, serving: client)
    let port = await near.publish(client).address(of: TestMesh.client)?.port ?? 0
    let answer = await blocking { HTTP2Peer.client(port: port).request(Self.call, body: [0, 0, 0, 0, 0]).text }
    #expect(answer == "v1")
    await near.stop()
    await far.stop()
  }

  @Test func `a Service that says tcp is believed over what the application was registered with`() async throws {
    let origin = Origin.text("inside")
    let nodes = try await nodes(origin.port, near: .tcp, far: .tcp)
    let port = nodes.port
    let answer = await blocking { () -> String in
      let wire = Wire.connect(port: port)
      wire.send("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n")
      let answer = wire.receive(until: "inside")
      wire.endSending()
      return answer
    }
    #expect(answer.hasPrefix("HTTP/1.1 200 OK"))
    #expect(try await counts(nodes) == [[0, 1], [0, 1]])
  }
}
