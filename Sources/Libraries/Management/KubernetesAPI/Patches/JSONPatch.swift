import Primitives

/// JSON Patch (RFC 6902).
struct JSONPatch {
  private var document: JSONValue
  /// Each `copy` can double the document.
  private var copiedBytes = 0
  /// Each edit copies the lists and objects on its path.
  private var copiedItems = 0

  private enum Edit {
    case add(JSONValue)
    case replace(JSONValue)
    case remove
  }

  static func apply(_ patch: JSONValue, to target: JSONValue) throws -> JSONValue {
    guard let operations = patch.array else { throw StatusError(.badRequest, "a JSON patch is an array of operations") }
    guard operations.count <= KubernetesLimits.patchOperationsMax else {
      throw StatusError(.tooLarge, "a JSON patch has at most \(KubernetesLimits.patchOperationsMax) operations")
    }
    var state = JSONPatch(document: target)
    for operation in operations {
      let hasSucceeded: Bool = try state.perform(operation)
      if hasSucceeded { continue }
      let name = operation.string(at: "op")
      let path = operation.string(at: "path")
      let reason = name == "test" ? "the value differs" : "there is no such path"
      throw StatusError(.invalid, "JSON patch: \(name) \(path): \(reason)", causes: [.init(field: path, message: reason)])
    }
    return state.document
  }

  /// Returns false if the path does not exist or a `test` fails.
  private mutating func perform(_ operation: JSONValue) throws -> Bool {
    let path = try Self.pointer(operation["path"])
    switch (operation.string(at: "op"), operation["value"]) {
    case ("add", let value?): return try edit(.add(value), at: path)
    case ("replace", let value?): return try edit(.replace(value), at: path)
    case ("remove", _): return try edit(.remove, at: path)
    case ("test", let expected?): return (value(at: path) ?? .null) == expected
    case (let name, _) where name == "move" || name == "copy":
      let source = try Self.pointer(operation["from"])
      guard let value = value(at: source) else { return false }
      copiedBytes += value.text.count
      guard copiedBytes <= KubernetesLimits.bodyBytesMax else {
        throw StatusError(.tooLarge, "a JSON patch copies and moves at most \(KubernetesLimits.bodyBytesMax) bytes")
      }
      if name == "move", try !edit(.remove, at: source) { return false }
      return try edit(.add(value), at: path)
    default: throw StatusError(.badRequest, "JSON patch: op is remove, move or copy, or add, replace or test with a value")
    }
  }

  /// RFC 6901.
  private static func pointer(_ value: JSONValue?) throws -> [String] {
    guard let text = value?.string, text.isEmpty || text.hasPrefix("/") else {
      throw StatusError(.badRequest, "JSON patch: path and from are pointers such as /spec/hosts/0")
    }
    return text.split(separator: "/", omittingEmptySubsequences: false).dropFirst().map {
      String($0).replacing("~1", with: "/").replacing("~0", with: "~")
    }
  }

  private func value(at path: [String]) -> JSONValue? { path.reduce(Optional(document)) { Self.child($1, of: $0) } }

  private static func child(_ step: String, of parent: JSONValue?) -> JSONValue? {
    guard let items = parent?.array else { return parent?[step] }
    return Int(step).flatMap { items.indices.contains($0) ? items[$0] : nil }
  }

  private mutating func edit(_ edit: Edit, at path: [String]) throws -> Bool {
    switch edit {
    case .add(let value), .replace(let value):
      guard path.count + value.depth <= KubernetesLimits.body.depth else {
        throw StatusError(.tooLarge, "an object is nested at most \(KubernetesLimits.body.depth) levels deep")
      }
    case .remove: break
    }
    var parent: JSONValue? = document
    for step in path.prefix(KubernetesLimits.body.depth) {
      copiedItems += parent?.array?.count ?? parent?.members?.count ?? 0
      parent = Self.child(step, of: parent)
    }
    guard copiedItems <= KubernetesLimits.patchItemsMax else {
      throw StatusError(
        .tooLarge, "a JSON patch passes at most \(KubernetesLimits.patchItemsMax) items; replace the list as a whole")
    }
    // Wrap the document in an array, so that the root can be edited like any other child.
    guard let edited = Self.edited(.array([document]), edit, at: (["0"] + path)[...])?.array?.first else { return false }
    document = edited
    return true
  }

  /// The parent with the edit applied at a path below it; nil if the path does not exist. In an array, the step `-` is the end.
  private static func edited(_ parent: JSONValue, _ edit: Edit, at path: ArraySlice<String>) -> JSONValue? {
    guard let step = path.first else { return nil }
    let old = child(step, of: parent)
    if path.count > 1 {
      return old.flatMap { edited($0, edit, at: path.dropFirst()) }.flatMap { edited(parent, .replace($0), at: [step]) }
    }
    let (new, replacesOld): (JSONValue?, Bool) =
      switch edit {
      case .add(let value): (value, false)
      case .replace(let value): (value, true)
      case .remove: (nil, true)
      }
    if replacesOld, old == nil { return nil }
    if var members = parent.members {
      members[step] = new
      return .object(members)
    }
    guard var items = parent.array, let index = step == "-" ? items.count : Int(step), (0...items.count).contains(index)
    else { return nil }
    if replacesOld { items.remove(at: index) }
    if let new { items.insert(new, at: index) }
    return .array(items)
  }
}
