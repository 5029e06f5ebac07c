import Primitives
import Protobuf
import Testing

@testable import KubernetesAPI

@Suite struct RequestParsingTests {
  private func lease(unknownField: UInt64 = 0) -> [UInt8] {
    var body = ProtobufWriter()
    body.write(1) { $0.write(2, "Lease") }
    body.write(2) { lease in
      lease.write(1) { $0.write(11, key: Array("a".utf8), value: []) }
      lease.write(2) { spec in
        spec.write(2, 15)
        spec.write(4) {
          $0.write(1, 86_400)
          $0.write(2, 5_000)
        }
        spec.write(99, unknownField)
      }
    }
    return Array("k8s\0".utf8) + body.bytes
  }

  @Test func `protobuf becomes JSON, and an unknown field with a value is refused`() throws {
    let object = try ProtobufBody.decode(lease())
    #expect(try object["spec"] == json("{'leaseDurationSeconds':15,'renewTime':'1970-01-02T00:00:00.000005Z'}"))
    #expect(try object["metadata"] == json("{'labels':{'a':''}}"))
    #expect(Timestamp.seconds(object[at: "spec", "renewTime"]) == 86_400)
    #expect(refusal { try ProtobufBody.decode(lease(unknownField: 1)) } == .badRequest)
  }

  @Test func `damaged protobuf is refused, or gives valid JSON`() {
    var random = SeededGenerator(seed: 1)
    for _ in 0..<5_000 {
      var bytes = Array(lease().dropLast(random.index(below: 2)))
      for _ in 0...random.index(below: 3) { bytes[random.index(below: bytes.count)] = UInt8(random.below(256)) }
      #expect(
        refusal { try JSONValue(parsing: ProtobufBody.decode(bytes).text, limits: KubernetesLimits.body) } != .internalError)
    }
  }

  @Test func `any path, selector and JSONPath is read or refused`() {
    var random = SeededGenerator(seed: 2)
    let words = [
      "/namespaces", "/pods", "/status", "/%", "metadata.name", "=", "!", ",", " in ", "(", ")", "[", "]", "\\", ".", "-1",
    ]
    for _ in 0..<2_000 {
      let text = (0..<random.index(below: 6)).map { _ in random.pick(words) }.joined()
      #expect(refusal { try request("DELETE", "/api/v1" + text) } != .internalError)
      let query = random.pick(["labelSelector=", "fieldSelector="]) + text
      #expect(
        [nil, .badRequest].contains(refusal { try request("GET", "/api/v1/pods", query: query).map(ObjectSelector.init) }))
      #expect(JSONPath("." + text).values(in: ["other": true]).isEmpty)
    }
  }

  @Test func `printer columns select by index, filter and escaped name`() throws {
    let object = try json("{'a.b':[{'type':'x','n':1},{'type':'y','n':2}]}")
    for selector in ["1", "?(@.type == 'y')"] {
      #expect(JSONPath(#".a\.b[\#(selector)].n"#).values(in: object) == [.integer(2)])
    }
  }

  @Test func `only a user's URN names a user`() throws {
    let user = try #require(APIUser(name: "a:admin", role: .viewer, readsSecrets: false))
    #expect(APIUser(urn: user.urn) == user)
    for urn in [user.urn + ["more"], ["other"] + user.urn.dropFirst(), Array(user.urn.dropLast())] {
      #expect(APIUser(urn: urn) == nil)
    }
    #expect(APIUser(name: "a\nb", role: .admin, readsSecrets: false) == nil)
  }
}
