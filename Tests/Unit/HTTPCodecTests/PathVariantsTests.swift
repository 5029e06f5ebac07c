import HTTPCodec
import Testing

@Suite struct PathVariantsTests {
  private func readings(_ path: String) -> Set<String> {
    Set(PathVariants(of: Array(path.utf8)).paths.map { String(decoding: $0, as: UTF8.self) })
  }

  @Test(arguments: ["/", "/a/b.c", "/caf%C3%A9", "/a%20b", "/.well-known/a", "/a..b", "/50%"])
  func `servers agree on most paths`(path: String) { #expect(readings(path).isEmpty) }

  @Test(arguments: [
    "/a/.", "/a/..", "/./a", "/a/../b", "/caf%c3%a9", "/a%40b", "/a%25", "/a%5C", "/a%2F", "/.%2E", "/a;", "/a//",
  ])
  func `these paths are not plain`(path: String) {
    let bytes = Array(path.utf8)
    let isPlain: Bool = PathVariants.isPlain(bytes.span)
    #expect(!isPlain)
  }

  @Test(arguments: [
    "//admin", "/%2Fadmin", "/\\admin", "/a/..%2fadmin", "/a/..;b/admin", "/a/..%3b/admin", "/a%5c..%5cadmin", "/%61dmin",
    "/a/%252e%252e/admin", "/admin;.css", "//host/admin",
  ])
  func `some server reads each of these as admin`(path: String) { #expect(readings(path).contains("/admin")) }

  @Test func `slashes are merged before and after dots are resolved`() {
    #expect(readings("/a//../b").isSuperset(of: ["/a/b", "/b"]))
  }

  @Test func `a path with very many readings is given up`() {
    let readings = PathVariants(of: Array(("/%" + String(repeating: "25", count: 200) + "2f").utf8))
    #expect(!readings.isComplete && readings.climbs && readings.paths.count == 64)
  }
}
