import Primitives

/// A field as `managedFields` names it: `f:NAME` for a member, `MergeSchema.step` for an item.
typealias ManagedPath = [String]
typealias FieldSet = Set<ManagedPath>

extension FieldSet {
  /// Reads the tree of `managedFields`, such as `{"f:spec": {".": {}, "f:host": {}}}`. A leaf is in the set, and so is an inner
  /// node that has the member `"."`.
  init(fieldsV1 tree: JSONValue) {
    self = []
    func visit(_ node: JSONValue, _ path: ManagedPath) {
      let children = node.members ?? [:]
      if !path.isEmpty, children.isEmpty || children["."] != nil { insert(path) }
      for (step, child) in children where step != "." { visit(child, path + [step]) }
    }
    visit(tree, [])
  }

  var fieldsV1: JSONValue {
    var tree: JSONValue = [:]
    // Longer paths go first, so a path that is already in the tree is an inner node, and is marked with `"."`.
    for path in sorted(by: { $0.count > $1.count }) {
      let place = tree[path: path[...]] == nil ? path : path + ["."]
      tree[path: place[...]] = .object([:])
    }
    return tree
  }

  var withAncestors: FieldSet {
    var all = FieldSet()
    for var path in self {
      while !path.isEmpty, all.insert(path).inserted { path.removeLast() }
    }
    return all
  }
}

/// Objects as sets of fields.
extension MergeSchema {
  private static let managedMetadata: Set = ["labels", "annotations", "finalizers", "ownerReferences"]

  /// The fields that a manager can own, with their values. A merged list's item counts as a field, as do its members.
  func fields(of object: JSONValue) -> [ManagedPath: JSONValue] {
    var fields: [ManagedPath: JSONValue] = [:]
    func visit(_ value: JSONValue, _ field: ManagedPath, _ path: String) {
      if let members = value.members, !members.isEmpty, !atomicMaps.contains(path) {
        for (name, member) in members where path != ".metadata" || Self.managedMetadata.contains(name) {
          visit(member, field + ["f:\(name)"], "\(path).\(name)")
        }
      } else if let items = value.array, let keys = listKeys[path] {
        for item in items {
          let itemField = field + [Self.step(of: item, keys: keys)]
          fields[itemField] = .object([:])
          if !keys.isEmpty { visit(item, itemField, path) }
        }
      } else if !field.isEmpty {
        fields[field] = value
      }
    }
    visit(object.removing("apiVersion", "kind"), [], "")
    return fields
  }

  /// `live` with every field that `applied` has.
  func merging(_ applied: JSONValue, into live: JSONValue?, at path: String = "") -> JSONValue {
    if let changes = applied.members, var members = live?.members, !atomicMaps.contains(path) {
      for (name, change) in changes { members[name] = merging(change, into: members[name], at: "\(path).\(name)") }
      return .object(members)
    }
    guard let changes = applied.array, let items = live?.array, let keys = listKeys[path] else { return applied }
    func step(_ item: JSONValue) -> String { Self.step(of: item, keys: keys) }
    let liveItems = Dictionary(items.map { (step($0), $0) }) { first, _ in first }
    let appliedSteps = Set(changes.map(step))
    // Applied items follow the applied order, while items of other managers keep their positions.
    var pending = changes.map { merging($0, into: liveItems[step($0)], at: path) }[...]
    let kept = items.compactMap { appliedSteps.contains(step($0)) ? pending.popFirst() : $0 }
    return .array(kept + pending)
  }

  /// Removes fields, and the maps and lists that this leaves empty, unless a manager still owns them or something in them.
  func removing(_ removed: FieldSet, from object: JSONValue, keeping owned: FieldSet) -> JSONValue {
    let affected = removed.withAncestors
    let needed = owned.withAncestors
    /// Returns nil to remove the value. `field` is its place in `managedFields`, and `path` its place in the merge schema.
    func pruned(_ value: JSONValue, _ field: ManagedPath, _ path: String) -> JSONValue? {
      guard field.isEmpty || affected.contains(field) else { return value }
      if removed.contains(field), !needed.contains(field) { return nil }
      let keys = listKeys[path] ?? []
      if var members = value.members {
        // A list item keeps its merge keys, which identify it.
        for (name, member) in members where !keys.contains(name) {
          members[name] = pruned(member, field + ["f:\(name)"], "\(path).\(name)")
        }
        return members.isEmpty && !needed.contains(field) ? nil : .object(members)
      }
      guard let items = value.array else { return value }
      let kept = items.compactMap { pruned($0, field + [Self.step(of: $0, keys: keys)], path) }
      return kept.isEmpty && !needed.contains(field) ? nil : .array(kept)
    }
    return pruned(object, [], "") ?? [:]
  }
}
