import Primitives

@testable import KubernetesAPI

func fuzzProtobufBody(_ bytes: [UInt8]) {
  guard let object = try? ProtobufBody.decode(bytes) else { return }
  promise((try? JSONValue(parsing: object.text, limits: KubernetesLimits.stored)) == object, "a body stands for JSON")
}

/// A target, and a patch on the next line.
func fuzzJSONPatch(_ bytes: [UInt8]) {
  guard let (target, patch) = pair(bytes), let result = try? JSONPatch.apply(patch, to: target) else { return }
  promise(result.depth <= KubernetesLimits.body.depth, "a result is as deep as it may be")
  promise(result.text.count <= 2 * bytes.count + KubernetesLimits.bodyBytesMax, "copies add as much as they may")
}

func fuzzMergePatch(_ bytes: [UInt8]) {
  guard let (target, patch) = pair(bytes) else { return }
  let merged = MergePatch.apply(patch, to: target)
  promise(MergePatch.apply(patch, to: merged) == merged, "a merge patch changes nothing the second time")
  guard let strategic = try? StrategicMergePatch(schema: listsByKey).apply(patch, to: target) else { return }
  promise(strategic.text.count <= target.text.count + patch.text.count, "a result has no more than its target and its patch")
}

/// A live object, and one that is applied to it; the first also as `fieldsV1`.
func fuzzFieldSet(_ bytes: [UInt8]) {
  guard let (live, applied) = pair(bytes) else { return }
  let fields = FieldSet(fieldsV1: live)
  promise(FieldSet(fieldsV1: fields.fieldsV1) == fields, "a set is read back from its tree")
  let all = fields.withAncestors
  promise(all.allSatisfy { $0.count == 1 || all.contains(Array($0.dropLast())) }, "no ancestor is missing")
  var managed = ManagedFields([], schema: listsByKey, apiVersion: "v1", now: 1)
  managed.recordUpdate(from: [:], to: live, by: .meshNode)
  let result = try? managed.apply(applied, to: live, by: .kubectl, force: true) { $0 }
  promise(result != nil, "a forced apply has no conflicts")
  _ = managed.json
}

/// An object, and a path on the next line.
func fuzzJSONPath(_ bytes: [UInt8]) {
  let lines = bytes.split(separator: 0x0A, maxSplits: 1)
  guard lines.count == 2, let object = try? JSONValue(parsing: Array(lines[0]), limits: KubernetesLimits.body) else { return }
  let path = String(decoding: lines[1], as: UTF8.self)
  let found = JSONPath(path).values(in: object)
  promise(found.reduce(0) { $0 + $1.footprint } <= object.footprint, "a path selects no part twice")
  let cell = Column("A", path).cell(of: object, at: 0)
  promise(cell.plainText.utf8.count <= KubernetesLimits.cellBytesMax + 8, "a cell is as long as it may be")
}

/// A schema, and an object on the next line.
func fuzzCustomSchema(_ bytes: [UInt8]) {
  guard let (json, object) = pair(bytes) else { return }
  let (schema, room) = (CustomSchema(json: json), 100_000)
  var lists = MergeSchema()
  schema.describeLists(in: &lists)
  guard let defaulted = schema.defaulted(object, room: room) else { return }
  promise(defaulted.footprint <= object.footprint + 2 * room, "defaults add as much as they may")
  promise(schema.defaulted(defaulted, room: room) == defaulted, "defaults add nothing the second time")
  var (first, second) = (CustomSchema.Findings(), CustomSchema.Findings())
  let pruned = schema.validated(defaulted, into: &first)
  guard first.causes.isEmpty else { return }
  _ = schema.validated(pruned, into: &second)
  promise(second.unknownFields.isEmpty, "a pruned object has no unknown field")
}

private let listsByKey = MergeSchema(listKeys: [".ports": ["port", "protocol"], ".tags": []], atomicMaps: [".selector"])

private func pair(_ bytes: [UInt8]) -> (JSONValue, JSONValue)? {
  let values = bytes.split(separator: 0x0A, maxSplits: 1).compactMap {
    try? JSONValue(parsing: Array($0), limits: KubernetesLimits.body)
  }
  return values.count == 2 ? (values[0], values[1]) : nil
}
