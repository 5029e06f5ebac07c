/// The duplicate mapping keys in a document. kubectl and Helm take the last value, and charts rely on that. So does this parser,
/// unless the first value would have configured the mesh.
struct RepeatedKeys {
  private var count = 0
  /// The error for the first key whose value a duplicate has overwritten.
  private var loss: YAMLError?

  /// Duplicates are limited, because each costs a search through all keys of its mapping.
  private static let countMax = 256

  /// Records a duplicate key. Throws at once if it is at the top level, or if there are too many.
  ///
  /// - Parameter path: the keys that lead to the mapping; nil for an item of a list.
  mutating func note(_ entry: YAMLEntry, after earlier: YAMLNode, below path: [String?]) throws(YAMLError) {
    count += 1
    let advice = entry.key == "apiVersion" ? ": a line with --- is missing between two objects" : ""
    let error = YAMLError(at: entry.position, "the key '\(entry.key.prefix(100))' stands twice in one mapping\(advice)")
    guard !path.isEmpty, count <= Self.countMax else { throw error }
    let lastKeys: ArraySlice<String?> = (path + [entry.key]).suffix(3)
    let belowMetadata: ArraySlice<String?> = lastKeys.drop { $0 != "metadata" }.dropFirst()
    let isLabel: Bool = belowMetadata.starts(with: ["labels"]) || belowMetadata.starts(with: ["annotations"])
    let isSame = DocumentTree(earlier).text.map { $0 == DocumentTree(entry.value).text } ?? false
    if !isLabel, !isSame, loss == nil { loss = error }
  }

  /// Throws if a duplicate has overwritten a value, unless the document does not configure the mesh.
  func check(_ document: YAMLNode) throws(YAMLError) {
    guard let loss else { return }
    let root = DocumentTree(document)
    guard let version = root["apiVersion"].text, let kind = root["kind"].text, !kind.hasSuffix("List"),
      KindRecognition(apiVersion: version, kind: kind) == .foreign
    else { throw loss }
  }
}
