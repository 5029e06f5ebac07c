import Primitives

/// The structural part of a custom resource's OpenAPI schema: types, required fields, enumerations, defaults and list keys.
struct CustomSchema: Sendable {
  let json: JSONValue

  struct Findings {
    var causes: [StatusError.Cause] = []
    var unknownFields: [String] = []
    fileprivate var steps = 0

    fileprivate mutating func add(_ cause: @autoclosure () -> StatusError.Cause) {
      if causes.count < KubernetesLimits.causesMax { causes.append(cause()) }
    }
  }

  private var properties: [String: JSONValue] { json["properties"]?.members ?? [:] }
  private var item: CustomSchema? { json["items"].map(CustomSchema.init) }

  private func member(_ name: String) -> CustomSchema? {
    (properties[name] ?? json["additionalProperties"]).map(CustomSchema.init)
  }

  /// Removes nulls, except in fields that are `nullable` or not described by the schema.
  func withoutNulls(_ value: JSONValue) -> JSONValue {
    if let items = value.array, let item { return .array(items.map(item.withoutNulls)) }
    guard var members = value.members else { return value }
    let keepsUnknown = json == true || json["x-kubernetes-preserve-unknown-fields"] == true
    for (name, value) in members {
      let schema = member(name)
      if value != .null {
        members[name] = schema?.withoutNulls(value) ?? value
      } else {
        let allowsNull: Bool = schema.map { $0.json == true || $0.json["nullable"] == true } ?? keepsUnknown
        if !allowsNull { members.removeValue(forKey: name) }
      }
    }
    return .object(members)
  }

  /// Applies defaults; nil if they would add more than `room`. Nested list defaults multiply at each level.
  func defaulted(_ value: JSONValue, room: Int) -> JSONValue? {
    var room = room
    let result = defaulted(value, &room)
    return room < 0 ? nil : result
  }

  private func defaulted(_ value: JSONValue, _ room: inout Int) -> JSONValue {
    if room < 0 { return value }
    if let items = value.array, let item { return .array(items.map { item.defaulted($0, &room) }) }
    guard var members = value.members else { return value }
    room -= properties.count
    for (name, property) in properties where members[name] == nil {
      guard let byDefault = property["default"] else { continue }
      members[name] = byDefault
      room -= name.utf8.count + byDefault.footprint
    }
    for (name, value) in members { members[name] = member(name)?.defaulted(value, &room) ?? value }
    return .object(members)
  }

  /// Whether the schema's defaults, with nested ones expanded, fit the size limit of one object.
  var hasBoundedDefaults: Bool {
    var room = KubernetesLimits.defaultsMax
    var open = [self]
    while room >= 0, let schema = open.popLast() {
      if let byDefault = schema.json["default"] { _ = schema.defaulted(byDefault, &room) }
      open += (schema.properties.values + ["items", "additionalProperties"].compactMap { schema.json[$0] }).map(
        CustomSchema.init)
    }
    return room >= 0
  }

  /// Validates the value, and returns it with unknown fields pruned.
  func validated(_ value: JSONValue, at path: String = "", into findings: inout Findings) -> JSONValue {
    if json == true || findings.causes.count >= KubernetesLimits.causesMax || findings.steps > KubernetesLimits.schemaStepsMax {
      return value
    }
    findings.steps += json.items(at: "required").count + json.items(at: "enum").count
    if findings.steps > KubernetesLimits.schemaStepsMax {
      findings.add(
        .init(field: path, message: "takes more than \(KubernetesLimits.schemaStepsMax) comparisons with the schema"))
    }
    if let problem = problem(of: value) {
      findings.add(.init(field: path, message: String(problem.prefix(KubernetesLimits.warningCharactersMax))))
    }
    if let items = value.array, let item {
      return .array(items.indices.map { item.validated(items[$0], at: "\(path)[\($0)]", into: &findings) })
    }
    guard var members = value.members else { return value }
    let prefix = path.isEmpty ? "" : path + "."
    for name in json.items(at: "required").compactMap(\.string) where members[name] == nil {
      findings.add(.init(reason: "FieldValueRequired", field: prefix + name, message: "required"))
    }
    let isResource = path.isEmpty || json["x-kubernetes-embedded-resource"] == true
    for (name, value) in members.sorted(by: { $0.key < $1.key }) {
      if isResource, ["apiVersion", "kind", "metadata"].contains(name) { continue }
      if let schema = member(name) {
        members[name] = schema.validated(value, at: prefix + name, into: &findings)
      } else if json["x-kubernetes-preserve-unknown-fields"] != true {
        if findings.unknownFields.count < KubernetesLimits.causesMax { findings.unknownFields.append(prefix + name) }
        members[name] = nil
      }
    }
    return .object(members)
  }

  private func problem(of value: JSONValue) -> String? {
    let isPermittedNull: Bool = value == .null && json["nullable"] == true
    if let allowed = json["enum"]?.array, !isPermittedNull, !allowed.contains(value) {
      return "must be one of \(allowed.map(\.compactText).joined(separator: ", "))"
    }
    let type = json.string(at: "type")
    switch (type, value) {
    case ("", _), (_, .null), ("object", .object), ("array", .array), ("string", .string), ("boolean", .bool),
      ("number", .number):
      return nil
    case ("integer", .number(let text)) where Int64(text) != nil: return nil
    default: return "must be of type \(type)"
    }
  }

  /// Adds the merge keys of this schema's lists, and its atomic maps, to a merge schema.
  func describeLists(in schema: inout MergeSchema, at path: String = "") {
    switch json.string(at: "x-kubernetes-list-type") {
    case "map": schema.listKeys[path] = json.items(at: "x-kubernetes-list-map-keys").compactMap(\.string)
    case "set": schema.listKeys[path] = []
    default: break
    }
    if json["x-kubernetes-map-type"] == "atomic", schema.listKeys[path] == nil { schema.atomicMaps.insert(path) }
    item?.describeLists(in: &schema, at: path)
    for (name, property) in properties { CustomSchema(json: property).describeLists(in: &schema, at: "\(path).\(name)") }
  }
}
