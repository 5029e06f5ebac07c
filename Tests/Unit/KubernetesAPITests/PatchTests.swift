import Consensus
import Primitives
import Testing

@testable import KubernetesAPI

@Suite struct PatchTests {
  @Test(arguments: [
    ("{'op':'add','path':'/a/1','value':9}", "{'a':[1,9,2]}"), ("{'op':'add','path':'/a/-','value':9}", "{'a':[1,2,9]}"),
    ("{'op':'remove','path':'/a/0'}", "{'a':[2]}"), ("{'op':'replace','path':'','value':{}}", "{}"),
    ("{'op':'move','from':'/a','path':'/x~1y~01'}", "{'x/y~1':[1,2]}"),
    ("{'op':'copy','from':'/a/1','path':'/a/0'}", "{'a':[2,1,2]}"),
  ])
  func `operations of a JSON patch`(operation: String, result: String) throws {
    #expect(try JSONPatch.apply(json("[\(operation)]"), to: json("{'a':[1,2]}")) == json(result))
  }

  @Test(arguments: [
    ("test", "/a/0"), ("add", "/a/3"), ("add", "/a/-1"), ("replace", "/b"), ("remove", "/a/-"), ("add", "/b/c"),
  ])
  func `a JSON patch that does not fit is invalid`(operation: String, path: String) {
    #expect(
      refusal { try JSONPatch.apply(json("[{'op':'\(operation)','path':'\(path)','value':7}]"), to: json("{'a':[1,2]}")) }
        == .invalid)
  }

  @Test func `copies cannot grow an object without bound`() throws {
    let deeper = JSONValue.array(Array(repeating: try json("{'op':'copy','from':'','path':'/a'}"), count: 100))
    #expect(refusal { try JSONPatch.apply(deeper, to: [:]) } == .tooLarge)
    let wider = JSONValue.array(Array(repeating: try json("{'op':'copy','from':'','path':'/-'}"), count: 30))
    #expect(refusal { try JSONPatch.apply(wider, to: [.string(String(repeating: "x", count: 100_000))]) } == .tooLarge)
  }

  @Test(arguments: [
    ("'ports':[{'port':2,'name':'b'}]", "'ports':[{'port':1},{'port':2,'name':'b'}]"),
    ("'ports':[{'port':1,'$patch':'delete'}]", "'ports':[{'port':2}]"),
    ("'ports':[{'$patch':'replace'},{'port':3}]", "'ports':[{'port':3}]"),
    ("'$setElementOrder/ports':[{'port':2},{'port':1}]", "'ports':[{'port':2},{'port':1}]"),
    ("'$retainKeys':['type'],'type':'x'", "'type':'x'"), ("'ports':null", ""),
  ])
  func `directives of a strategic merge patch`(patch: String, result: String) throws {
    let patcher = StrategicMergePatch(schema: try resource("Service").mergeSchema)
    let patched = try patcher.apply(json("{'spec':{\(patch)}}"), to: json("{'spec':{'ports':[{'port':1},{'port':2}]}}"))
    #expect(try patched == json("{'spec':{\(result)}}"))
  }

  private func patch(
    _ live: JSONValue?, _ body: JSONValue, by manager: String, type: PatchType = .apply, at now: Int64 = 0
  ) throws -> JSONValue {
    let request = try #require(
      try request("PATCH", "/api/v1/namespaces/n/services/s", query: "fieldManager=\(manager)", type: type))
    let object = live.map { APIObject($0, version: ResourceVersion(LogIndex(1)), written: LogIndex(1)) }
    var update = ObjectUpdate(request: request, name: request.objectName, live: object, newUID: "u", now: now)
    return try update.result(of: body)
  }

  private func ports(_ items: String) throws -> JSONValue { try json("{'spec':{'ports':[\(items)]}}") }

  @Test func `a field goes when its last manager stops applying it`() throws {
    var object = try patch(nil, ports("{'port':1},{'port':2}"), by: "a")
    object = try patch(object, ports("{'port':2,'protocol':'TCP'},{'port':3}"), by: "b")
    object = try patch(object, [:], by: "a")
    #expect(object.items(at: "spec", "ports").map { $0["port"]?.unsigned } == [2, 3])
    #expect(try patch(object, [:], by: "b")[at: "spec", "ports"] == nil)
  }

  @Test func `another manager's value conflicts until it is forced`() throws {
    let own = try ports("{'port':1,'name':'a'}")
    let edited = try patch(patch(nil, own, by: "a"), ports("{'port':1,'name':'b'}"), by: "editor", type: .strategic)
    #expect(refusal { try patch(edited, own, by: "a") } == .conflict)
    let forced = try patch(edited, own, by: "a&force=true")
    #expect(forced.items(at: "metadata", "managedFields").map { $0.string(at: "manager") } == ["a"])
    #expect(try patch(forced, own, by: "a", at: 99) == forced)
  }

  @Test(arguments: 1...4 as ClosedRange<UInt64>) func `any patch is applied or refused, and field sets read back`(seed: UInt64)
    throws
  {
    var random = SeededGenerator(seed: seed)
    let schema = try resource("Service").mergeSchema
    for _ in 0..<200 {
      let (live, body): (JSONValue, JSONValue) = (["spec": random.value(depth: 3)], random.value(depth: 4))
      let fields = FieldSet(schema.fields(of: live).keys)
      #expect(FieldSet(fieldsV1: fields.fieldsV1) == fields)
      for type in [PatchType.json, .merge, .strategic, .apply] {
        #expect(refusal { try patch(live, body, by: "a", type: type) } != .internalError)
      }
    }
  }
}
