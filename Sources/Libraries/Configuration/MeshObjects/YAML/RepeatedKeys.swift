/// The duplicate mapping keys in a document. kubectl and Helm take the last value, and charts rely on that. So does this parser,
/// unless the first value would have configured the mesh.
struct RepeatedKeys {
  private var count = 0
  /// The error for the first key whose value a duplicate has overwritten.
  private var loss: YAMLError?

  /// Duplicates are limited, because each costs a search through all keys of its mapping.
  private static let countMax = 256

  /// - Parameter path: the keys that lead to the mapping; nil for an item of a list.
  mutating func note(_ entry: YAMLEntry, after earlier: YAMLNode, below path: [String?]) throws(YAMLError) {
    count += 1
    let advice = entry.key == "apiVersion" ? ": a line with --- is missing between two objects" : ""
    let error = YAMLError(at: entry.position, "the key '\(entry.key.prefix(100))' stands twice in one mapping\(advice)")
    guard !path.isEmpty, count <= Self.countMax else { throw error }
    let isLabel =
      (path + [entry.key]).suffix(3).drop { $0 != "metadata" }.dropFirst().first.map { $0 == "labels" || $0 == "annotations" }
      ?? false
    let isSame = DocumentTree(earlier).text.map { $0 == DocumentTree(entry.value).text } ?? false
    if !isLabel, !isSame, loss == nil { loss = error }
  }

  func check(_ document: YAMLNode) throws(YAMLError) {
    guard let loss else { return }
    let root = DocumentTree(document)
    guard let version = root["apiVersion"].text, let kind = root["kind"].text, !kind.hasSuffix("List"),
      KindRecognition(apiVersion: version, kind: kind) == .foreign
    else { throw loss }
  }
}
