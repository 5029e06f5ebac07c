import Primitives

/// Document editing. A path consists of mapping keys only, and applies to every item of any list that it crosses.
extension YAMLNode {
  /// Returns this mapping with `key` set to `new`. A new key is appended, and nil removes the key.
  func setting(_ key: String, to new: YAMLNode?) -> YAMLNode {
    guard case .mapping(var entries) = value else { return self }
    let index: Int? = entries.firstIndex { $0.key == key }
    if let index { entries.remove(at: index) }
    if let new { entries.insert(YAMLEntry(key: key, position: position, value: new), at: index ?? entries.count) }
    return YAMLNode(.mapping(entries), at: position)
  }

  /// Sets a value at a path, creating missing mappings and removing those that become empty.
  func putting(_ new: YAMLNode?, at path: ArraySlice<String>) -> YAMLNode {
    guard let key = path.first else { return self }
    let inner: YAMLNode? = path.count == 1 ? new : (self[key] ?? .map([])).putting(new, at: path.dropFirst())
    let tree = DocumentTree(inner)
    return setting(key, to: tree.text == nil && tree.entries.isEmpty && tree.items.isEmpty ? nil : inner)
  }

  /// Transforms the value at a path. The document is unchanged if the path does not exist.
  func changing(_ path: ArraySlice<String>, by change: (YAMLNode) -> YAMLNode) -> YAMLNode {
    if case .sequence(let items) = value { return .list(items.map { $0.changing(path, by: change) }) }
    guard let key = path.first else { return change(self) }
    return self[key].map { setting(key, to: $0.changing(path.dropFirst(), by: change)) } ?? self
  }

  func nodes(at path: ArraySlice<String>) -> [YAMLNode] {
    if case .sequence(let items) = value { return items.flatMap { $0.nodes(at: path) } }
    guard let key = path.first else { return [self] }
    return self[key]?.nodes(at: path.dropFirst()) ?? []
  }
}
