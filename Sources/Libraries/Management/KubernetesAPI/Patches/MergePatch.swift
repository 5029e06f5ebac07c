import Primitives

/// JSON Merge Patch (RFC 7386).
enum MergePatch {
  static func apply(_ patch: JSONValue, to target: JSONValue?) -> JSONValue {
    guard let changes = patch.members else { return patch }
    var members = target?.members ?? [:]
    for (name, change) in changes { members[name] = change == .null ? nil : apply(change, to: members[name]) }
    return .object(members)
  }
}

/// Kubernetes' strategic merge patch: a merge patch that merges some lists by a key, and has directives.
struct StrategicMergePatch {
  let schema: MergeSchema

  private static let directive = "$patch"
  private static let retainKeys = "$retainKeys"
  private static let setOrder = "$setElementOrder/"
  private static let deleteScalars = "$deleteFromPrimitiveList/"

  /// Nil where the patch deletes the target.
  func apply(_ patch: JSONValue, to target: JSONValue?, at path: String = "") throws -> JSONValue? {
    if let items = patch.array, schema.listKeys[path] != nil {
      return .array(try merge(items, into: target?.array ?? [], at: path))
    }
    guard let changes = patch.members else { return patch == .null ? nil : patch }
    var members = target?.members ?? [:]
    switch changes[Self.directive]?.plainText {
    case nil, "merge": break
    case "replace": members = [:]
    case "delete": return nil
    case let other?: throw StatusError(.badRequest, "$patch at \(path) is merge, replace or delete, not '\(other)'")
    }
    if let kept = changes[Self.retainKeys]?.array.map(Set.init) { members = members.filter { kept.contains(.string($0.key)) } }
    for (name, change) in changes where !name.hasPrefix("$") {
      members[name] = try apply(change, to: members[name], at: "\(path).\(name)")
    }
    for (name, value) in members {
      guard var items = value.array else { continue }
      if let deleted = changes[Self.deleteScalars + name]?.array.map(Set.init) { items.removeAll(where: deleted.contains) }
      if let order = changes[Self.setOrder + name]?.array { items = sorted(items, as: order, at: "\(path).\(name)") }
      members[name] = .array(items)
    }
    return .object(members)
  }

  /// Only the first key counts: Service ports merge by `port`.
  private func identity(of item: JSONValue, at path: String) -> JSONValue? {
    if let key = schema.listKeys[path]?.first { item[key] } else { item }
  }

  private func positions(of items: [JSONValue], at path: String) -> [JSONValue?: Int] {
    Dictionary(items.indices.map { (identity(of: items[$0], at: path), $0) }) { first, _ in first }
  }

  /// Patches each item that has the identity of a change, and appends the other changes. `$patch: replace` replaces the list.
  private func merge(_ changes: [JSONValue], into items: [JSONValue], at path: String) throws -> [JSONValue] {
    let replace: JSONValue = [Self.directive: "replace"]
    if changes.contains(replace) { return changes.filter { $0 != replace } }
    var merged: [JSONValue?] = items
    var positions = positions(of: items, at: path)
    for change in changes {
      guard let identity = identity(of: change, at: path) else {
        throw StatusError(.badRequest, "an item of \(path) lacks its merge key '\(schema.listKeys[path]?.first ?? "")'")
      }
      let position = positions[identity] ?? merged.count
      if position == merged.count { merged.append(nil) }
      positions[identity] = position
      merged[position] = try apply(change, to: merged[position], at: path)
    }
    return merged.compactMap(\.self)
  }

  private func sorted(_ items: [JSONValue], as order: [JSONValue], at path: String) -> [JSONValue] {
    let positions = positions(of: order, at: path)
    func rank(_ item: JSONValue) -> Int { positions[identity(of: item, at: path)] ?? order.count }
    return items.sorted { rank($0) < rank($1) }
  }
}
