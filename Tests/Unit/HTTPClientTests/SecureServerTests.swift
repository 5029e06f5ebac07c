import Primitives
import Testing

@testable import HTTPClient
@testable import Networking

/// Servers that prove their names (SPIFFE Federation 5.2.1, profile `https_web`).
@Suite struct SecureServerTests {
  private func document(
    _ server: TestServer, trusting signer: TestSigner, host: String = Asking.host, path: String = "/b"
  ) async throws -> Result<String, HTTPClientError> {
    let loop = try EventLoop(name: "client")
    try loop.start()
    defer {
      loop.stop()
      server.stop()
    }
    let client = HTTPClient(loop: loop) { name, answer in answer(name == Asking.host ? [.loopback] : []) }
    var rules = HTTPClient.Rules()
    rules.trust = .authorities([signer.certificate])
    rules.redirectsMax = 3
    let url = try HTTPURL(parsing: "https://\(host):\(server.port)\(path)")
    do throws(HTTPClientError) {
      return .success(String(decoding: try await client.document(at: url, rules), as: UTF8.self))
    } catch { return .failure(error) }
  }

  private func expect(_ result: Result<String, HTTPClientError>, failsWith reason: String) {
    switch result {
    case .success(let body): Issue.record("fetched: \(body.prefix(100))")
    case .failure(let error): #expect(error.description.contains(reason), "\(error)")
    }
  }

  private func server(_ signer: TestSigner, _ answer: TestServer.Answer) throws -> TestServer {
    try TestServer(try signer.server("DNS:\(Asking.host),IP:127.0.0.1")) { _ in answer }
  }

  @Test func `a document is fetched from a server that proves its name`() async throws {
    let signer = try TestSigner()
    let server = try server(signer, .ok(Array("all of it".utf8)))
    #expect(try await document(server, trusting: signer, path: "/b/c?d=e") == .success("all of it"))
    let request = try #require(server.requests.first)
    #expect(request.hasPrefix("GET /b/c?d=e HTTP/1.1\r\nhost: bundle.test:\(server.port)\r\naccept: application/json\r\n"))
  }

  @Test func `a server at an address proves the address`() async throws {
    let signer = try TestSigner()
    #expect(try await document(try server(signer, .ok([0x61])), trusting: signer, host: "127.0.0.1") == .success("a"))
    let other = try TestServer(try signer.server("DNS:127.0.0.1,IP:127.0.0.2")) { _ in .ok([]) }
    expect(try await document(other, trusting: signer, host: "127.0.0.1"), failsWith: "127.0.0.1")
  }

  @Test func `a server with another name, or of an unknown authority, is refused before it is asked`() async throws {
    let signer = try TestSigner()
    let named = try TestServer(try signer.server("DNS:other.test")) { _ in .ok([]) }
    expect(try await document(named, trusting: signer), failsWith: "TLS peer refused")
    let unknown = try server(try TestSigner(), .ok([]))
    expect(try await document(unknown, trusting: signer), failsWith: "not signed by a trusted authority")
    #expect(named.requests.isEmpty && unknown.requests.isEmpty)
  }

  @Test func `TLS 1.2 will do, and none will not`() async throws {
    let signer = try TestSigner()
    let old = try TestServer(try signer.server("DNS:\(Asking.host)"), maximum: .tls12) { _ in .ok([0x61]) }
    #expect(try await document(old, trusting: signer) == .success("a"))
    let plain = try TestServer(nil, protocols: []) { $0.write(Array("HTTP/1.1 400 Bad Request\r\n\r\n".utf8)) }
    let result = try await document(plain, trusting: signer)
    #expect(throws: HTTPClientError.self) { try result.get() }
  }

  @Test func `only 200 is a document, and a cut one is none`() async throws {
    let signer = try TestSigner()
    for status in [204, 206, 304, 401, 404, 500, 503] {
      let server = try server(signer, .text("HTTP/1.1 \(status) So\r\ncontent-length: 0\r\n\r\n"))
      expect(try await document(server, trusting: signer), failsWith: "answered with \(status)")
    }
    for bytes in ["HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nhalf", "HTTP/1.1 200 OK\r\n\r\nhalf", ""] {
      let result = try await document(try server(signer, .cut(Array(bytes.utf8))), trusting: signer)
      #expect(throws: HTTPClientError.self, "\(bytes)") { try result.get() }
    }
  }

  @Test func `a redirect leads to no server that does not prove its name, and to none without TLS`() async throws {
    for (location, reason) in [("https://127.0.0.1:%/", "TLS peer refused"), ("http://\(Asking.host):%/", "not followed")] {
      let signer = try TestSigner()
      let server = try TestServer(try signer.server("DNS:\(Asking.host)")) { head in
        let port = head.split(separator: "\r\n").first { $0.hasPrefix("host: ") }?.split(separator: ":").last ?? ""
        let place = location.replacing("%", with: port)
        return .text("HTTP/1.1 302 Moved\r\nlocation: \(place)\r\ncontent-length: 0\r\n\r\n")
      }
      expect(try await document(server, trusting: signer), failsWith: reason)
    }
  }
}
