import Primitives

/// Tracks field ownership in `metadata.managedFields`, and implements server-side apply on top of it.
struct ManagedFields {
  struct Manager: Equatable {
    let name: String
    var isApply = false
    var isStatus = false

    /// Owns the fields of objects that did not come through this API.
    static let meshNode = Manager(name: "mesh-node")
    static let kubectl = Manager(name: "kubectl", isApply: true)
  }

  private struct Entry {
    let manager: Manager
    let apiVersion: String
    let time: JSONValue?
    var fields: FieldSet
  }

  private var entries: [Entry]
  private let schema: MergeSchema
  /// The API version of the current write.
  private let apiVersion: String
  private let now: Int64

  init(_ items: [JSONValue], schema: MergeSchema, apiVersion: String, now: Int64) {
    self.schema = schema
    self.apiVersion = apiVersion
    self.now = now
    entries = items.map { item in
      Entry(
        manager: Manager(
          name: item.string(at: "manager"), isApply: item["operation"] == "Apply", isStatus: item["subresource"] == "status"),
        apiVersion: item.string(at: "apiVersion"), time: Timestamp.seconds(item["time"]).map { Timestamp.json($0) },
        fields: FieldSet(fieldsV1: item["fieldsV1"] ?? [:]))
    }
  }

  var json: JSONValue? {
    let items = entries.filter { !$0.fields.isEmpty }.map { entry -> JSONValue in
      var item: JSONValue = [
        "manager": .string(entry.manager.name), "operation": .string(entry.manager.isApply ? "Apply" : "Update"),
        "apiVersion": .string(entry.apiVersion), "fieldsType": "FieldsV1", "fieldsV1": entry.fields.fieldsV1,
      ]
      item[at: "time"] = entry.time
      if entry.manager.isStatus { item[at: "subresource"] = "status" }
      return item
    }
    return items.isEmpty ? nil : .array(items)
  }

  /// Records a write other than server-side apply. The writer becomes the owner of the changed fields.
  mutating func recordUpdate(from old: JSONValue, to new: JSONValue, by manager: Manager) {
    let before = schema.fields(of: old)
    let after = schema.fields(of: new)
    let changed = FieldSet(after.filter { before[$0.key] != $0.value }.keys)
    let kept = FieldSet(after.keys).withAncestors.subtracting(changed)
    for index in entries.indices { entries[index].fields.formIntersection(kept) }
    if !changed.isEmpty { set(fields(of: manager).union(changed), for: manager) }
  }

  /// Returns the object with the applied fields, and without those that this manager alone had applied before.
  ///
  /// - Parameter defaulted: fills in defaults, so that their absence is not taken for a change.
  mutating func apply(
    _ applied: JSONValue, to live: JSONValue, by manager: Manager, force: Bool, defaulted: (JSONValue) -> JSONValue
  ) throws -> JSONValue {
    let wanted = FieldSet(schema.fields(of: applied).keys)
    let merged = defaulted(schema.merging(applied, into: live))
    let before = schema.fields(of: live)
    let after = schema.fields(of: merged)
    // Only overwriting a value takes a field from its owners. Adding a field or filling an empty map does not.
    let changed = wanted.filter { field in
      guard let oldValue = before[field], oldValue != .object([:]) else { return false }
      return oldValue != after[field]
    }
    if !force {
      // Moving from client-side apply, kubectl may take the fields that still have the value that it applied last.
      let lastApplied = manager == .kubectl ? live.lastApplied.map { schema.fields(of: defaulted($0)) } : nil
      try refuseConflicts(changed.filter { lastApplied?[$0] != before[$0] }, of: manager)
    }
    let appliedEarlier = fields(of: manager)
    for index in entries.indices { entries[index].fields.subtract(changed) }
    if appliedEarlier != wanted || before != after { set(wanted, for: manager) }
    return schema.removing(appliedEarlier.subtracting(wanted), from: merged, keeping: FieldSet(entries.flatMap(\.fields)))
  }

  private func refuseConflicts(_ changed: FieldSet, of manager: Manager) throws {
    let causes = entries.filter { $0.manager != manager }.flatMap { entry in
      entry.fields.intersection(changed).map(Self.text).sorted().map { field in
        StatusError.Cause(
          reason: "FieldManagerConflict", field: field,
          message: "conflict with \"\(entry.manager.name)\" using \(entry.apiVersion)")
      }
    }
    if causes.isEmpty { return }
    let all = causes.map { "\($0.message): \($0.field)" }.joined(separator: ", ")
    throw StatusError(
      .conflict, "Apply failed with \(causes.count) conflict\(causes.count == 1 ? "" : "s"): \(all)", causes: causes)
  }

  private static func text(_ field: ManagedPath) -> String {
    field.map { $0.hasPrefix("f:") ? ".\($0.dropFirst(2))" : "[\($0.dropFirst(2))]" }.joined()
  }

  private func fields(of manager: Manager) -> FieldSet { entries.first { $0.manager == manager }?.fields ?? [] }

  private mutating func set(_ fields: FieldSet, for manager: Manager) {
    entries.removeAll { $0.manager == manager }
    entries.append(Entry(manager: manager, apiVersion: apiVersion, time: Timestamp.json(now), fields: fields))
  }
}

extension JSONValue {
  /// The object as `kubectl apply` sent it last.
  var lastApplied: JSONValue? {
    self[annotation: Self.lastAppliedAnnotation]?.string.flatMap {
      try? JSONValue(parsing: Array($0.utf8), limits: KubernetesLimits.body)
    }.flatMap { $0.hasBoundedPaths ? $0 : nil }
  }
}
