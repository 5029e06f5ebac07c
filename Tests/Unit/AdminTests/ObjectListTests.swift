import FoundationEssentials
import Primitives
import Testing

@testable import Admin
@testable import AdminProtocol

/// Lists of objects mean to `Codable` what they mean to those who write and read them by hand.
@Suite struct ObjectListTests {
  private static let objects = [
    StoredObjectInfo(
      kind: "ServiceEntry", apiVersion: "networking.istio.io/v1", namespace: "shop", name: "a",
      labels: ["b": "c", "a": "é\u{9B}"],
      creationIndex: 7, resourceVersion: .max, yaml: "a: \"x\"\nb: 😀\t\u{2028}\n", json: "{\"a\":\"\\\\n\"}", enforced: true,
      addresses: ["240.240.0.1", "2001:2::1"], generation: 3),
    StoredObjectInfo(
      kind: "Namespace", apiVersion: "v1", namespace: "", name: "b", labels: [:], creationIndex: 1, resourceVersion: 1,
      yaml: "",
      json: "", enforced: false),
  ]

  @Test func `both ways give the same`() throws {
    let written = StoredObjectInfo.json(Self.objects)
    #expect(try JSONDecoder().decode([StoredObjectInfo].self, from: Data(written)) == Self.objects)
    #expect(try StoredObjectInfo.list(parsing: Array(JSONEncoder().encode(Self.objects))) == Self.objects)
    #expect(try StoredObjectInfo.list(parsing: written) == Self.objects)
    #expect(try StoredObjectInfo.list(parsing: StoredObjectInfo.json([])).isEmpty)
  }

  @Test func `fields of later versions are passed over, and what is no list is refused`() throws {
    let later = #"[{"kind":"X","later":{"a":[1,{"b":null}]},"name":"n"}]"#
    #expect(try StoredObjectInfo.list(parsing: Array(later.utf8)).map(\.name) == ["n"])
    for text in ["", "{}", "[{\"kind\":1}]", "[{\"kind\":\"X\""] {
      #expect(throws: JSONError.self) { try StoredObjectInfo.list(parsing: Array(text.utf8)) }
    }
  }
}
