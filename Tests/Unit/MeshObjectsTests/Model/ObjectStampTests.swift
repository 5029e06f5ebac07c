import Testing

@testable import MeshObjects

/// `metadata.generation` of stored objects.
@Suite struct ObjectStampTests {
  private func bytes(_ port: Int, labels: String = "{}", kind: String = "Gateway") throws -> [UInt8] {
    let group = kind == "Service" ? "v1" : "networking.istio.io/v1"
    let spec =
      kind == "Service"
      ? "{ports: [{port: \(port)}]}"
      : "{selector: {a: b}, servers: [{port: {number: \(port), name: a, protocol: HTTP}, hosts: ['*']}]}"
    let text = "apiVersion: \(group)\nkind: \(kind)\nmetadata: {name: g, namespace: shop, labels: \(labels)}\nspec: \(spec)\n"
    return try #require(Fixture.changeSet(text).objects.first).canonical
  }
  private func stamp(_ bytes: [UInt8]) throws -> ObjectStamp { try MeshObject.decode(canonical: bytes).meta.stamp }

  @Test func `the generation counts changes of the specification alone`() throws {
    let first = ObjectStamp.write(try bytes(80), over: nil, at: 100)
    #expect(try stamp(first) == ObjectStamp(generation: 1, changed: 100))
    #expect(ObjectStamp.write(try bytes(80), over: first, at: 200) == first)
    let labelled = ObjectStamp.write(try bytes(80, labels: "{a: b}"), over: first, at: 300)
    #expect(try labelled != first && stamp(labelled) == ObjectStamp(generation: 1, changed: 100))
    let changed = ObjectStamp.write(try bytes(81), over: labelled, at: 400)
    #expect(try stamp(changed) == ObjectStamp(generation: 2, changed: 400))
    // What is rolled back brings a stamp of its own, which does not count.
    let back = ObjectStamp.write(first, over: changed, at: 500)
    #expect(try stamp(back) == ObjectStamp(generation: 3, changed: 500))
  }

  @Test func `an object of an earlier version has a generation, and is read as before`() throws {
    let old = try bytes(80)
    #expect(try stamp(old) == ObjectStamp(generation: 1, changed: nil))
    let next = ObjectStamp.write(try bytes(81), over: old, at: 7)
    #expect(try stamp(next).generation == 2)
    #expect(try MeshObject.decode(canonical: next).canonical == bytes(81))
  }

  @Test func `objects of the core group have none`() throws {
    let service = try bytes(80, kind: "Service")
    #expect(ObjectStamp.write(service, over: nil, at: 1) == service)
  }
}
