import HTTPCodec
import Testing
import Traffic

@Suite struct PrivateResponseTests {
  private static let own = "Set-Cookie: mesh-login-1=a; Path=/"

  private static func restricted(_ fields: [String]) throws -> HeaderBlock {
    var (head, parser) = (ResponseHead(), ResponseParser())
    let bytes = Array((["HTTP/1.1 200 OK"] + fields + ["", ""]).joined(separator: "\r\n").utf8)
    _ = try parser.parse(bytes.span, from: 0, answering: .get, into: &head)
    PrivateResponse.restrict(&head.headers)
    return head.headers
  }

  private static func value(_ name: String, _ headers: HeaderBlock) throws -> String {
    String(decoding: headers.joined(try #require(HeaderName(name))), as: UTF8.self)
  }

  @Test(arguments: [
    ("", "private"), ("public", "private"), ("Public, MAX-AGE=60, S-MaxAge=600", "private, max-age=60"),
    ("no-store", "private, no-store"), ("private=\"a, b\", no-transform", "private, no-transform"),
    ("no-cache=\"set-cookie, public\"", "private, no-cache"), ("max-age=\"5\"", "private, max-age=5"),
    ("max-age=soon", "private, max-age=0"), ("max-age=5\r\ncache-control: public,,=", "private, max-age=5"),
  ])
  func `only the directives for browsers stay`(written: String, sent: String) throws {
    #expect(try Self.value("cache-control", Self.restricted(["Cache-Control: \(written)", Self.own])) == sent)
  }

  @Test(arguments: [
    "CDN-Cache-Control", "Cloudflare-CDN-Cache-Control", "Akamai-Cache-Control", "Surrogate-Control", "Edge-Control",
    "X-Accel-Expires",
  ])
  func `a field that shared caches obey first is removed`(name: String) throws {
    let headers = try Self.restricted([
      "set-cookie: theme=dark; Expires=Wed, 01 Jan 2070 00:00:00 GMT", Self.own, "\(name): 60",
    ])
    #expect(try Self.value(name.lowercased(), headers) == "")
    #expect(try Self.value("cache-control", headers) == "private")
  }

  @Test func `a surrogate still processes the page`() throws {
    let headers = try Self.restricted([Self.own, "Surrogate-Control: max-age=60, content=\"ESI/1.0\""])
    #expect(try Self.value("surrogate-control", headers) == "no-store, content=\"ESI/1.0\"")
  }

  @Test func `a response with the application's cookies alone is left as it is`() throws {
    let headers = try Self.restricted(["set-cookie: a=mesh-login-1", "cache-control: public", "cdn-cache-control: max-age=5"])
    #expect(try Self.value("cache-control", headers) == "public")
    #expect(try Self.value("cdn-cache-control", headers) == "max-age=5")
  }
}
