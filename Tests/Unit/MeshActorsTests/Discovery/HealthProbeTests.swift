import Glibc
import HTTPClient
import Primitives
import Testing

@testable import MeshActors
@testable import Networking

/// Health checks of applications that are servers in this process (Kubernetes, `tcpSocket`, `httpGet` and `grpc` probes).
@Suite struct HealthProbeTests {
  /// Asks a server that answers with these bytes.
  private func probe(_ method: HealthCheck.Method, answer: [UInt8]) async throws -> (HealthVerdict, heard: [UInt8]) {
    let server = try PlainServer { _ in answer }
    defer { server.stop() }
    let verdict = try await probe(method, at: server.address)
    return (verdict, server.heard.first ?? [])
  }

  private func probe(_ method: HealthCheck.Method, at address: SocketAddress) async throws -> HealthVerdict {
    let loop = try EventLoop(name: "probe")
    try loop.start()
    defer { loop.stop() }
    var check = HealthCheck(method)
    check.timeout = .seconds(10)
    return await HealthProbe.probe(address, check, on: loop)
  }

  @Test func `a port is healthy when it takes connections`() async throws {
    let listener = try Listener(on: SocketAddress(parsing: "127.0.0.1:0"))
    #expect(try await probe(.tcp, at: listener.address) == .healthy)
    let nobody = SocketAddress.ip(try #require(IPAddress("127.0.0.9")), port: listener.address.port ?? 0)
    #expect(try await probe(.tcp, at: nobody) == .unhealthy("connection refused"))
    #expect(try await probe(.http(path: "/"), at: nobody) == .unhealthy("connect to \(nobody): connection refused"))
  }

  @Test func `a listening socket is found without a connection to it`() async throws {
    let listener = try Listener(on: SocketAddress(parsing: "127.0.0.1:0"))
    #expect(try await probe(.listening, at: listener.address) == .healthy)
    #expect(try await probe(.listening, at: .ip(.v4(0x7F00_0009), port: listener.address.port ?? 0)) != .healthy)
    var entry = pollfd(fd: listener.descriptor, events: Int16(POLLIN), revents: 0)
    #expect(poll(&entry, 1, 0) == 0)
  }

  @Test func `2xx and 3xx are healthy, however long the page is`() async throws {
    for (status, expected) in [
      (200, HealthVerdict.healthy), (302, .healthy), (404, .unhealthy("answered with 404")),
      (503, .unhealthy("answered with 503")),
    ] {
      let page = [UInt8](repeating: 0x61, count: 100_000)
      let head = Array("HTTP/1.1 \(status) So\r\ncontent-length: \(page.count)\r\n\r\n".utf8)
      #expect(try await probe(.http(path: "/"), answer: head + page).0 == expected)
    }
    let (verdict, _) = try await probe(.http(path: "/"), answer: Array("SSH-2.0-x\r\n".utf8))
    #expect(verdict == .unhealthy("not an acceptable answer: malformed_status_line"))
  }

  @Test(arguments: [("/health?a=b", "/health?a=b"), ("health", "/health"), ("/so well", "/so%20well"), ("", "/")])
  func `the path is asked for as it is written`(path: String, expected: String) async throws {
    let (verdict, heard) = try await probe(.http(path: path), answer: Array("HTTP/1.1 200 OK\r\n\r\n".utf8))
    #expect(verdict == .healthy)
    #expect(String(decoding: heard, as: UTF8.self).hasPrefix("GET \(expected) HTTP/1.1\r\nhost: 127.0.0.1:"))
  }

  // MARK: gRPC health-checking protocol

  private func frame(_ type: UInt8, _ flags: UInt8, stream: UInt8, _ payload: [UInt8]) -> [UInt8] {
    [0, 0, UInt8(payload.count), type, flags, 0, 0, 0, stream] + payload
  }

  /// An answer with this message, and `grpc-status` in its trailers.
  private func answer(_ message: [UInt8], status: String = "0") -> [UInt8] {
    let trailer = [0, 11] + Array("grpc-status".utf8) + [UInt8(status.utf8.count)] + Array(status.utf8)
    return frame(4, 0, stream: 0, []) + frame(1, 4, stream: 1, [0x88])
      + frame(0, 0, stream: 1, [0, 0, 0, 0, UInt8(message.count)] + message) + frame(1, 5, stream: 1, trailer)
  }

  @Test func `only SERVING is healthy`() async throws {
    for (bytes, expected) in [
      (answer([0x08, 1]), HealthVerdict.healthy), (answer([0x08, 2]), .unhealthy("status NOT_SERVING")),
      (answer([0x08, 3]), .unhealthy("status 3")), (answer([]), .unhealthy("status UNKNOWN")),
      (answer([0x08, 1], status: "14"), .unhealthy("gRPC status 14")),
      (answer([], status: "5"), .unhealthy("no health service, or not this one")),
      (frame(4, 0, stream: 0, []) + frame(1, 5, stream: 1, [0x88]), .unhealthy("no health service, or not this one")),
      (frame(4, 0, stream: 0, []) + frame(1, 5, stream: 1, [0x8D]), .unhealthy("answered with 404")),
    ] {
      let (verdict, heard) = try await probe(.grpc(service: "books"), answer: bytes)
      #expect(verdict == expected)
      #expect(heard.starts(with: Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)))
    }
  }

  @Test func `a server that resets, goes away or speaks something else is unhealthy`() async throws {
    for bytes in [
      frame(4, 0, stream: 0, []) + frame(3, 0, stream: 1, [0, 0, 0, 8]), frame(4, 0, stream: 0, []),
      frame(4, 0, stream: 0, []) + frame(7, 0, stream: 0, [0, 0, 0, 0, 0, 0, 0, 0]), Array("HTTP/1.1 400 Bad\r\n\r\n".utf8),
    ] {
      guard case .unhealthy = try await probe(.grpc(service: ""), answer: bytes).0 else {
        Issue.record("healthy by \(bytes)")
        continue
      }
    }
  }

  @Test func `the request is one message, which names the service`() throws {
    let url = try HTTPURL(parsing: "http://127.0.0.1:9080/")
    #expect(GRPCHealth.request(url, service: "").body == [0, 0, 0, 0, 0])
    #expect(GRPCHealth.request(url, service: "books").body == [0, 0, 0, 0, 7, 0x0A, 5] + Array("books".utf8))
    let long = String(repeating: "a", count: 300)
    #expect(GRPCHealth.request(url, service: long).body.prefix(8) == [0, 0, 0, 1, 0x2F, 0x0A, 0xAC, 0x02])
  }
}

extension HealthProbe {
  /// Runs a single probe, without asking who listens.
  static func probe(_ address: SocketAddress?, _ check: HealthCheck, on loop: EventLoop) async -> HealthVerdict {
    var probe = HealthProbe()
    return await probe.probe(address, check, on: loop)
  }
}
