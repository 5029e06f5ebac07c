import Consensus
import Primitives
import Testing

@testable import KubernetesAPI

/// Requests and definitions that are small, and whose results are not.
@Suite struct GrowthTests {
  /// Each level is a list with a default of ten objects, which get the default of the next level.
  private func schema(levels: Int) -> JSONValue {
    (0..<levels).reduce(["type": "object"]) { inner, _ -> JSONValue in
      [
        "type": "object",
        "properties": ["a": ["type": "array", "default": .array(Array(repeating: [:], count: 10)), "items": inner]],
      ]
    }
  }

  private func definition(_ schema: JSONValue, columns: Int = 0) -> CustomResourceDefinition {
    let version: JSONValue = [
      "name": "v1", "served": true, "storage": true, "schema": ["openAPIV3Schema": schema],
      "additionalPrinterColumns": .array(
        Array(repeating: ["name": "All", "type": "string", "jsonPath": ".a"], count: columns)),
    ]
    return CustomResourceDefinition([
      "metadata": ["name": "things.example.com"],
      "spec": [
        "group": "example.com", "scope": "Cluster", "names": ["kind": "Thing", "plural": "things"], "versions": [version],
      ],
    ])
  }

  @Test func `a definition whose defaults multiply is refused`() {
    #expect(definition(schema(levels: 3)).problems(replacing: nil, in: Catalog()).isEmpty)
    #expect(definition(schema(levels: 9)).problems(replacing: nil, in: Catalog()).map(\.field) == ["spec.versions[0].schema"])
  }

  @Test func `objects of such a definition that is stored already are read without its defaults`() {
    #expect(definition(schema(levels: 9)).resource(writtenAt: LogIndex(1)).defaulted(["b": "c"]) == ["b": "c"])
    #expect(definition(schema(levels: 1)).resource(writtenAt: LogIndex(1)).defaulted([:]).items(at: "a").count == 10)
  }

  @Test func `a table has a limit on columns and cells`() {
    let wide = definition([:], columns: 1_000)
    #expect(wide.problems(replacing: nil, in: Catalog()).map(\.field) == ["spec.versions[0].additionalPrinterColumns"])
    let long: JSONValue = ["a": .string(String(repeating: "x", count: 100_000))]
    let cells = wide.resource(writtenAt: LogIndex(1)).columns.map { $0.cell(of: long, at: 0) }
    #expect(JSONValue.array(cells).text.count < 40_000)
  }

  @Test func `an answer names some causes, however many items lack however many fields`() {
    let schema = CustomSchema(json: ["items": ["required": .strings((0..<300).map { "f\($0)" })]])
    var findings = CustomSchema.Findings()
    _ = schema.validated(.array(Array(repeating: [:], count: 300)), into: &findings)
    #expect(findings.causes.count == KubernetesLimits.causesMax)
  }

  @Test func `a long name above many values is refused`() {
    let many = JSONValue.object(Dictionary(uniqueKeysWithValues: (0..<1_000).map { ("f\($0)", .null) }))
    #expect(JSONValue.object(["name": many]).hasBoundedPaths)
    #expect(!JSONValue.object([String(repeating: "x", count: 500_000): many]).hasBoundedPaths)
    let steps = ["a", "b"].map {
      MergeSchema.step(of: ["name": .string(String(repeating: $0, count: 500_000))], keys: ["name"])
    }
    #expect(steps[0] != steps[1] && steps[0].utf8.count < 100)
  }

  @Test func `a JSON patch cannot copy a long list for each of its operations`() {
    let patch = JSONValue.array(Array(repeating: ["op": "replace", "path": "/0", "value": true], count: 10_000))
    #expect(refusal { try JSONPatch.apply(patch, to: .array(Array(repeating: .null, count: 400_000))) } == .tooLarge)
  }
}
