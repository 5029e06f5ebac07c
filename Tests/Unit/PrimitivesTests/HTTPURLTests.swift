import Primitives
import Testing

@Suite struct HTTPURLTests {
  @Test(arguments: [
    ("https://a.example", "https://a.example/", "a.example", "a.example"),
    ("HTTPS://A.Example:443/B?c=D", "https://a.example/B?c=D", "a.example", "a.example"),
    ("https://a.example:8443/b", "https://a.example:8443/b", "a.example", "a.example:8443"),
    ("https://a?b=/", "https://a/?b=/", "a", "a"),
    ("https://a_b.c-d/%7e;x=(1)", "https://a_b.c-d/%7e;x=(1)", "a_b.c-d", "a_b.c-d"),
    ("https://127.0.0.1/", "https://127.0.0.1/", "127.0.0.1", "127.0.0.1"),
    ("https://[2001:DB8::1]:99/", "https://[2001:db8::1]:99/", "2001:db8::1", "[2001:db8::1]:99"),
    ("https://[::1]", "https://[::1]/", "::1", "[::1]"), ("http://a:80", "http://a/", "a", "a"),
    ("HTTP://a:443/b", "http://a:443/b", "a", "a:443"), ("https://a:80/b", "https://a:80/b", "a", "a:80"),
    ("https://1.example/a@b:c", "https://1.example/a@b:c", "1.example", "1.example"),
  ])
  func `a URL is read`(text: String, canonical: String, host: String, authority: String) throws {
    let url = try HTTPURL(parsing: text)
    #expect(url.description == canonical && url.host == host && url.authority == authority)
    #expect(try HTTPURL(parsing: canonical) == url)
  }

  @Test(arguments: [
    ("", "not an http or https URL"), ("ftp://a", "not an http"), ("https:/a", "not an http"), ("a.example", "not an http"),
    ("http", "not an http"), ("://a", "not an http"), ("httpss://a", "not an http"), ("unix:///a", "not an http"),
    ("https://", "without a host"), ("https:///a", "without a host"), ("https://:443/", "without a host"),
    ("https://user@a/", "a user or a password"), ("https://user:word@a/", "a user or a password"),
    ("https://a:/", "not a port"), ("https://a:0/", "not a port"), ("https://a:65536/", "not a port"),
    ("https://a:8a/", "not a port"),
    ("https://::1/", "neither a host name"), ("https://[::1/", "IPv6 address in brackets"),
    ("https://[1.2.3.4]/", "in brackets"),
    ("https://[fe80::1%25eth0]/", "in brackets"), ("https://[]/", "in brackets"), ("https://[::1]x/", "in brackets"),
    ("https://127.1/", "neither a host name"), ("https://1.2.3.256/", "neither a host name"),
    ("https://0x7f.1/", "neither a host name"),
    ("https://a..b/", "neither a host name"), ("https://a.example./", "neither a host name"),
    ("https://-a/", "neither a host name"),
    ("https://a b/", "neither a host name"), ("https://a%2eb/", "neither a host name"),
    ("https://bücher.example/", "neither a host name"),
    ("https://a\\b/", "neither a host name"), ("https://a/#b", "fragment"), ("https://a#b", "fragment"),
    ("https://a/ b", "byte 32"),
    ("https://a/\r\nhost: b", "byte 13"), ("https://a/ü", "byte 195"), ("https://a/%", "hexadecimal"),
    ("https://a/%4", "hexadecimal"),
    ("https://a/%zz", "hexadecimal"), ("https://a/<b>", "byte 60"),
    ("https://a/" + String(repeating: "b", count: 2_048), "2048 bytes"),
    ("https://" + String(repeating: "a", count: 64), "neither a host name"),
  ])
  func `what is not one is refused with the reason`(text: String, expected: String) {
    do throws(NameError) {
      Issue.record("\(text) was read as \(try HTTPURL(parsing: text))")
    } catch { #expect(error.description.contains(expected), "\(text): \(error)") }
  }

  /// RFC 9110 10.2.2.
  @Test func `a redirect leads to another URL or to a path of the same server`() throws {
    let url = try HTTPURL(parsing: "https://a.example:99/b/c?d")
    #expect(try url.redirected(to: "/e?f").description == "https://a.example:99/e?f")
    #expect(try url.redirected(to: "https://g/").description == "https://g/")
    #expect(try HTTPURL(parsing: "http://a/b").redirected(to: "http://g").description == "http://g/")
    #expect(try HTTPURL(parsing: "http://a/b").redirected(to: "https://g").description == "https://g/")
    let long = "/blob?signature=" + String(repeating: "s", count: 5_000)
    let relative = [
      "h": "/b/h", "./h/../i?j/..": "/b/i?j/..", "../../h": "/h", "..": "/", "?e": "/b/c?e", "#x": "/b/c?d", "/a b#x": "/a%20b",
      long: long,
    ]
    for (location, target) in relative {
      #expect(try url.redirected(to: location).description == "https://a.example:99\(target)")
    }
    #expect(try url.redirected(to: "//g?h").description == "https://g/?h")
    for location in ["http://a.example/", "", "https://u@g/", "file:///h", "https:h", long + long + long + long] {
      #expect(throws: NameError.self, "\(location)") { try url.redirected(to: location) }
    }
  }

  @Test func `where a server has to prove its name, only https will do`() throws {
    #expect(try HTTPURL(parsing: "https://a", onlySecure: true).isSecure)
    #expect(throws: NameError("'http://a' is not an https URL")) { try HTTPURL(parsing: "http://a", onlySecure: true) }
  }

  @Test func `equal origins have scheme, host and port in common`() throws {
    let url = try HTTPURL(parsing: "https://a/b")
    #expect(url.hasOrigin(of: try HTTPURL(parsing: "https://A:443/c")))
    for other in ["http://a:443/b", "https://a:444/b", "https://b/b"] {
      #expect(!url.hasOrigin(of: try HTTPURL(parsing: other)))
    }
  }

  @Test(arguments: [
    ("/health?a=b%20c", "/health?a=b%20c"), ("/a b", "/a%20b"), ("/100%", "/100%25"), ("/%4", "/%254"), ("/#a", "/%23a"),
    ("/ü\r\n", "/%c3%bc%0d%0a"), ("", ""),
  ])
  func `a path is written as a URL holds it`(path: String, expected: String) throws {
    #expect(HTTPURL.escaped(path) == expected)
    #expect(try HTTPURL(parsing: "http://a\(HTTPURL.escaped(path))").target == (expected.isEmpty ? "/" : expected))
  }
}
