import HTTPCodec
import Primitives
import Testing

@testable import HTTPClient
@testable import Networking

/// Requests of a host that reaches other networks through a proxy.
@Suite struct ForwardProxyTests {
  /// `inner.test` is a loopback address, and the lookup of `silent.test` never ends. Other names have no address.
  private func get(_ url: String, through proxy: TestServer, trusting signer: TestSigner? = nil) async throws
    -> Result<HTTPClient.Response, HTTPClientError>
  {
    let loop = try EventLoop(name: "client")
    try loop.start()
    defer { loop.stop() }
    let proxies = ForwardProxies { $0 == "NO_PROXY" || $0 == "no_proxy" ? nil : "http://jo:a%40b@proxy.test:\(proxy.port)/" }
    let client = HTTPClient(loop: loop, proxies: proxies) { name, answer in
      if name != "silent.test" { answer(["proxy.test", "inner.test"].contains(name) ? [.loopback] : []) }
    }
    var rules = HTTPClient.Rules()
    rules.addresses = .outward()
    rules.trust = .authorities(signer.map { [$0.certificate] } ?? [])
    let request = HTTPClient.Request(try HTTPURL(parsing: url))
    do throws(HTTPClientError) { return .success(try await client.send(request, rules)) } catch { return .failure(error) }
  }

  private static let credentials = "proxy-authorization: Basic am86YUBi\r\n"

  @Test func `https goes through a tunnel, in which the server proves its name and sees no credentials`() async throws {
    let signer = try TestSigner()
    let context = try TLSContext.server(identity: signer.server("DNS:keys.test"), trust: .nobody, protocols: ["http/1.1"])
    let proxy = try TestServer(nil, protocols: []) { connection in
      let asked = connection.read()
      connection.write(Array("HTTP/1.1 200 Connection established\r\n\r\n".utf8))
      guard let session = try? TLSSession(context, descriptor: connection.descriptor), session.handshake() == .done else {
        return
      }
      let inner = TestServer.Connection(descriptor: connection.descriptor, session: session)
      let heard = asked + inner.read()
      inner.write(Array("HTTP/1.1 200 OK\r\ncontent-length: \(heard.count)\r\n\r\n".utf8) + heard)
    }
    defer { proxy.stop() }
    let heads = try #require(await get("https://keys.test/a", through: proxy, trusting: signer).text).split(
      separator: "\r\n\r\n")
    #expect(heads.first?.hasPrefix("CONNECT keys.test:443 HTTP/1.1") == true && heads.last?.hasPrefix("GET /a ") == true)
    #expect(heads.map { $0.contains("am86YUBi") } == [true, false])
    Asking.expect(try await get("https://other.test/", through: proxy, trusting: signer), failsWith: "other.test")
  }

  @Test func `http names the whole URL, also when no name server answers`() async throws {
    let proxy = try TestServer(nil) { .ok(Array($0.utf8)) }
    defer { proxy.stop() }
    let head = try #require(await get("http://silent.test:81/a?b", through: proxy).text)
    #expect(head.hasPrefix("GET http://silent.test:81/a?b HTTP/1.1\r\n") && head.contains(Self.credentials))
  }

  @Test func `refusals name the proxy, and a refused address does not reach it`() async throws {
    let proxy = try TestServer(nil) { .text("HTTP/1.1 \($0.contains("a.test") ? 407 : 403) No\r\ncontent-length: 2\r\n\r\nno") }
    defer { proxy.stop() }
    Asking.expect(try await get("https://inner.test/", through: proxy), failsWith: "is a loopback address")
    #expect(proxy.requests.isEmpty)
    Asking.expect(try await get("https://a.test/", through: proxy), failsWith: "USER:PASSWORD")
    Asking.expect(
      try await get("https://b.test/", through: proxy), failsWith: "proxy.test:\(proxy.port): it answered CONNECT with 403")
  }

  @Test(arguments: [
    ("", "https://a.test", true), ("", "http://a.test", false), ("", "https://localhost", false),
    ("", "https://127.0.0.9", false),
    ("", "https://[::1]", false), ("*", "https://a.test", false), ("b.test, A.test", "https://x.a.test", false),
    ("a.test", "https://xa.test", true), (".a.test", "https://a.test", true), ("*.a.test", "https://x.a.test", false),
    ("a.test:443", "https://a.test", false), ("a.test:8443", "https://a.test", true), ("10.0.0.0/8", "https://10.1.2.3", false),
    ("10.1.2.3:443", "https://10.1.2.3", false), ("2.3", "https://10.1.2.3", true),
    ("[fd00::1]:443", "https://[fd00::1]", false),
  ])
  func `NO_PROXY exempts hosts, domains, ports and networks`(exempt: String, url: String, isProxied: Bool) throws {
    let proxies = ForwardProxies { ["https_proxy": "proxy.test:3128", "NO_PROXY": exempt][$0] }
    #expect(proxies.proxy(for: try HTTPURL(parsing: url))?.url.port == (isProxied ? 3128 : nil))
  }

  @Test func `a proxy of another kind is named without its password`() {
    let proxies = ForwardProxies { $0 == "HTTPS_PROXY" ? "socks5://jo:secret@proxy.test" : nil }
    #expect(proxies.problems.count == 1 && !proxies.problems.joined().contains("secret"))
  }
}
