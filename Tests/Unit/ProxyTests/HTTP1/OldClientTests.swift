import Dispatch
import Glibc
import HTTPCodec
import Proxy
import SnapshotModel
import TestSupport
import Testing

@Suite("HTTP/1.0 and half-closed clients") struct OldClientTests {
  private static let get = "GET / HTTP/1.1\r\nHost: reviews\r\n\r\n"
  private static let old = "GET / HTTP/1.0\r\nHost: reviews\r\nConnection: Keep-Alive\r\n\r\n"
  private static let chunkedHead = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"

  /// Reads a request, sends `first`, and then `rest` once it is permitted to.
  private static func origin(_ first: String, then rest: String? = nil) -> Origin {
    Origin { origin, wire in
      origin.record(Array(wire.receive(until: "\r\n\r\n").utf8))
      wire.send(first)
      guard let rest else { return }
      origin.awaitPermission()
      wire.send(rest)
    }
  }

  private static func mesh(_ origin: Origin) -> TestMesh { TestMesh(endpoints: [TestMesh.endpoint(origin.port)]) }

  @Test func `HTTP/1.0 is served at every door, passed on as HTTP/1.1 and logged as it came`() async throws {
    let (answers, doors, _) = try await Doors.open { doors in
      Doors.Way.allCases.map { doors.answer($0, "GET / HTTP/1.0\r\nHost: reviews\r\n\r\n") }
    }
    #expect(answers.allSatisfy { $0.hasPrefix("HTTP/1.1 200 ") && $0.contains("connection: close\r\n") }, "\(answers)")
    #expect(doors.recorded.count { $0.hasPrefix("GET / HTTP/1.1\r\n") } == 3)
    #expect(doors.logLines.count { $0.contains("HTTP/1.0") } == 3)
  }

  @Test func `keep-alive is confirmed and kept`() async throws {
    let origin = Origin.text("here")
    let (heads, _) = try await Self.mesh(origin).run { port in
      let client = TestClient(port: port)
      return (0..<2).map { _ in client.request(Self.old)?.header("connection") }
    }
    #expect(heads == ["keep-alive", "keep-alive"])
  }

  @Test func `a response in chunks ends with the connection, and hints and trailers are left out`() async throws {
    let origin = Self.origin(
      "HTTP/1.1 103 Early Hints\r\n\r\n" + Self.chunkedHead + "2\r\nab\r\n1\r\nc\r\n0\r\nX-Sum: 1\r\n\r\n")
    let (answer, _) = try await Self.mesh(origin).run { port in
      let wire = Wire.connect(port: port)
      wire.send(Self.old + Self.old)
      return wire.receiveAll()
    }
    #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\nconnection: close\r\n") && answer.hasSuffix("\r\n\r\nabc"), "\(answer)")
    #expect(!answer.contains("chunked") && origin.requests.count == 1)
  }

  @Test func `such a response that is cut resets the connection`() async throws {
    let origin = Self.origin(Self.chunkedHead + "2\r\nab\r\n", then: "")
    let (error, _) = try await Self.mesh(origin).run { port in
      let wire = Wire.connect(port: port)
      wire.send(Self.old)
      _ = wire.receive(until: "\r\n\r\nab")
      origin.permit()
      var byte: UInt8 = 0
      return recv(wire.descriptor, &byte, 1, 0) < 0 ? errno : 0
    }
    #expect(error == ECONNRESET)
  }

  @Test func `without Host the called address is the authority, and an outbound port has none`() async throws {
    let check = "OPTIONS / HTTP/1.0\r\n\r\n"
    let origin = Origin.text("here")
    var mesh = Self.mesh(origin)
    let route = TCPRoute(origin: nil, destinations: [WeightedDestination(cluster: 0, clusterName: "c", weight: 1)])
    let service = TCPService(host: mesh.cluster().host, protocol: .http, address: [], routes: [route])
    let hosts = NameIndex([(Array("reviews".utf8), 0)])
    mesh.tcp = [TCPRouteTable(ports: [TCPRouteTable.PortTable(port: 80, services: [service], hosts: hosts, serverNames: [])])]
    let forward = ProxyListener.Kind.forward(workload: "default/client@n1", host: "reviews", port: 80)
    let (status, _) = try await mesh.serve(forward) { TestClient(port: $0).request(check)?.status }
    #expect(status == 200 && origin.requests.first?.contains("host: reviews:80\r\n") == true)
    let (statuses, _) = try await mesh.run { port in
      [check, "GET http://reviews/ HTTP/1.0\r\n\r\n"].map { TestClient(port: port).request($0)?.status }
    }
    #expect(statuses == [400, 200])
  }

  @Test func `a half-closed client gets the responses to all of its requests`() async throws {
    let origin = Origin.text("here")
    let (answer, _) = try await Self.mesh(origin).run { port in
      let wire = Wire.connect(port: port)
      wire.send(Self.get + "POST / HTTP/1.1\r\nHost: reviews\r\nContent-Length: 1\r\n\r\na")
      wire.endWriting()
      return wire.receiveAll()
    }
    #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n") && answer.times("HTTP/1.1 200 OK\r\n") == 2 && answer.hasSuffix("here"))
  }

  @Test(arguments: [false, true]) func `the probe of a half-closed client is a part of the response`(hasBegun: Bool)
    async throws
  {
    let (head, rest) = (Self.chunkedHead + "1\r\n_\r\n", "1\r\nb\r\n0\r\n\r\n")
    let origin = Self.origin(hasBegun ? head : "", then: hasBegun ? rest : head + rest)
    let (parts, _) = try await Self.mesh(origin).run { port in
      let wire = Wire.connect(port: port)
      wire.send(Self.get)
      let before = hasBegun ? wire.receive(until: "_\r\n") : ""
      wire.endWriting()
      let probe = String(decoding: wire.receive(), as: UTF8.self)
      origin.permit()
      return [before, probe, wire.receiveAll()]
    }
    #expect(parts[1] == (hasBegun ? "0" : "H"))
    var reader = ResponseReader()
    reader.receive(parts.joined().utf8)
    #expect(try reader.next()?.body == Array("_b".utf8))
  }

  @Test func `a client that leaves a silent stream frees it`() async throws {
    let ended = DispatchSemaphore(value: 0)
    let origin = Origin { _, wire in
      _ = wire.receive(until: "\r\n\r\n")
      wire.send(Self.chunkedHead)
      if wire.receive().isEmpty { ended.signal() }
    }
    let (isFreed, _) = try await Self.mesh(origin).run { port in
      let wire = Wire.connect(port: port)
      wire.send(Self.get)
      _ = wire.receive(until: "\r\n\r\n")
      wire.closeNow()
      return ended.wait(timeout: .testTimeout) == .success
    }
    #expect(isFreed)
  }
}
