import Primitives
import Testing

@Suite struct PathRootsTests {
  private let roots = PathRoots(["/etc/mesh/files/{namespace}/", "/etc/shared", "/etc/shared/one.pem", "@mesh/{namespace}"])

  private func place(_ path: String, for namespace: String? = "shop") -> String? {
    roots.place(of: path, for: namespace).map { "\($0.root) \($0.rest)" }
  }

  @Test func `a path is cut at its narrowest root`() {
    #expect(place("/etc/mesh//files/./shop/tls/key.pem") == "/etc/mesh/files/shop tls/key.pem")
    #expect(place("/etc/mesh/files/bank/key.pem", for: nil) == "/etc/mesh/files/bank key.pem")
    #expect(place("/etc/shared/one.pem") == "/etc/shared/one.pem ")
    #expect(place("@mesh/shop/db") == "@mesh/shop db")
    #expect(PathRoots(["/"]).place(of: "/a/b").map { [$0.root, $0.rest] } == ["/", "a/b"])
  }

  @Test(arguments: [
    "/etc/mesh/files/bank/key.pem", "/etc/mesh/files/shop/../bank/key.pem", "/etc/shared/../\u{301}key", "/etc/shared-not/key",
    "etc/shared/key", "/etc/shared/a\0b", "/etc", "", "@mesh/bank/db", "@/etc/shared/key", "/@mesh/shop/db",
  ])
  func `other paths have no root`(path: String) { #expect(place(path) == nil) }

  @Test(arguments: ["files", "/a/../b", "/a/x-{namespace}", "/a/{node}", "@name"])
  func `a wrong root of files is named`(root: String) { #expect(PathRoots.problem(of: root, mayBeAbstract: false) != nil) }
}
