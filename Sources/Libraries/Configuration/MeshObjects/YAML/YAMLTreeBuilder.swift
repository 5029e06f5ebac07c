/// One parsing event in Swift values.
enum YAMLEvent {
  case documentEnd
  case alias(String)
  case scalar(String, tag: String?, plain: Bool, anchor: String?)
  case open(isMapping: Bool, anchor: String?)
  case close
  case other
}

/// Builds trees from events on an explicit stack.
struct YAMLTreeBuilder {
  /// A collection still being parsed. It is a class because each access to a struct on the stack would copy it.
  private final class Open {
    let position: SourcePosition
    let isMapping: Bool
    let anchor: String?
    /// The total size when this collection was opened, used to compute the size of the finished node.
    let before: Size
    /// Levels of mappings and sequences below it.
    var height = 0
    var items: [YAMLNode] = []
    var entries: [YAMLEntry] = []
    /// The mapping's keys except the first few, for which a linear search is cheaper than a set.
    var keys: Set<String> = []
    var hasMerge = false
    var pendingKey: (text: String, position: SourcePosition)?
    var isKeyRepeated = false

    init(position: SourcePosition, isMapping: Bool, anchor: String?, before: Size) {
      self.position = position
      self.isMapping = isMapping
      self.anchor = anchor
      self.before = before
    }
  }
  private struct Size {
    var nodes = 0
    var textBytes = 0
    /// The approximate size as JSON, in bytes.
    var bytes: Int { 4 * nodes + textBytes }
  }
  private struct Anchor {
    let node: YAMLNode
    let size: Size
    var height = 0
  }

  private(set) var documents: [YAMLNode] = []
  private var stack: [Open] = []
  private var root: YAMLNode?
  private var anchors: [String: Anchor] = [:]
  private var size = Size()
  private var repeatedKeys = RepeatedKeys()
  /// The remaining byte budget for alias expansion.
  private var aliasRoom: Int

  /// - Parameter sourceBytes: the size of the source, which limits how far its aliases may expand.
  init(sourceBytes: Int = 0) { aliasRoom = min(ConfigLimits.aliasedBytesMax, sourceBytes * ConfigLimits.aliasGrowthMax) }

  mutating func handle(_ event: YAMLEvent, at position: SourcePosition) throws(YAMLError) {
    switch event {
    case .other: return
    case .documentEnd: try endDocument(at: position)
    case .open(let isMapping, let anchor):
      try checkDepth(adding: 1, at: position)
      if expectsKey {
        throw YAMLError(at: position, "a mapping key must be a string")
      }
      stack.append(Open(position: position, isMapping: isMapping, anchor: anchor, before: size))
      try count(Size(nodes: 1), at: position)
    case .close: try close(at: position)
    case .scalar(let text, let tag, let plain, let anchor):
      try scalar(text, tag: tag, plain: plain, anchor: anchor, at: position)
    case .alias(let name):
      guard let anchor = anchors[name] else {
        throw YAMLError(at: position, "the alias *\(name.prefix(60)) names no finished anchor")
      }
      try checkDepth(adding: anchor.height, at: position)
      try count(anchor.size, at: position)
      aliasRoom -= anchor.size.bytes
      guard aliasRoom >= 0 else {
        throw YAMLError(
          at: position,
          "grows by more than \(ConfigLimits.aliasGrowthMax) times its size or \(ConfigLimits.aliasedBytesMax) bytes (\(Self.aliasRule))"
        )
      }
      try add(anchor.node, height: anchor.height, at: position)
    }
  }

  static let aliasRule = "aliases count as what they stand for"

  private func checkDepth(adding levels: Int, at position: SourcePosition) throws(YAMLError) {
    guard stack.count + levels <= ConfigLimits.depthMax else {
      throw YAMLError(at: position, "nested more than \(ConfigLimits.depthMax) levels deep")
    }
  }

  /// Whether the next node is a key of the innermost mapping.
  private var expectsKey: Bool {
    guard let top = stack.last else { return false }
    return top.isMapping && top.pendingKey == nil
  }

  private mutating func count(_ more: Size, at position: SourcePosition) throws(YAMLError) {
    size = Size(nodes: size.nodes + more.nodes, textBytes: size.textBytes + more.textBytes)
    guard size.nodes <= ConfigLimits.nodesMax else {
      throw YAMLError(at: position, "more than \(ConfigLimits.nodesMax) values (\(Self.aliasRule))")
    }
  }

  private mutating func endDocument(at position: SourcePosition) throws(YAMLError) {
    defer {
      root = nil
      anchors.removeAll()
      repeatedKeys = RepeatedKeys()
    }
    guard let root else { return }
    try repeatedKeys.check(root)
    if case .null = root.value { return }
    guard documents.count < ConfigLimits.documentsMax else {
      throw YAMLError(at: position, "more than \(ConfigLimits.documentsMax) documents in one source")
    }
    documents.append(root)
  }

  private mutating func scalar(
    _ text: String, tag: String?, plain: Bool, anchor: String?, at position: SourcePosition
  ) throws(YAMLError) {
    let own = Size(nodes: 1, textBytes: text.utf8.count)
    try count(own, at: position)
    let isKey = expectsKey
    if plain, let problem = isKey ? LookAlike.problem(ofKey: text) : LookAlike.problem(ofValue: text) {
      throw YAMLError(at: position, problem)
    }
    if isKey {
      key(text, at: position)
      if let anchor { anchors[anchor] = Anchor(node: YAMLNode(.string(text), at: position), size: own) }
      return
    }
    let value: YAMLNode.Value
    if let tag {
      guard let tagged = ScalarResolution.tagged(text, tag: tag) else {
        throw YAMLError(at: position, "the tag \(tag.prefix(60)) does not fit this value; leave tags out")
      }
      value = tagged
    } else {
      value = plain ? ScalarResolution.plain(text) : .string(text)
    }
    let node = YAMLNode(value, at: position)
    if let anchor { anchors[anchor] = Anchor(node: node, size: own) }
    try add(node, at: position)
  }

  /// Makes `text` the pending key of the innermost mapping, and notes whether the mapping already has that key.
  private func key(_ text: String, at position: SourcePosition) {
    guard let top = stack.last else { return }
    let isAmongFirstKeys = top.entries.prefix(Self.fewKeys).contains { $0.key == text }
    if isAmongFirstKeys || top.entries.count < Self.fewKeys {
      top.isKeyRepeated = isAmongFirstKeys
    } else {
      let isNewKey = top.keys.insert(text).inserted
      top.isKeyRepeated = !isNewKey
    }
    if text == Self.mergeKey { top.hasMerge = true }
    top.pendingKey = (text, position)
  }

  private mutating func close(at position: SourcePosition) throws(YAMLError) {
    guard let open = stack.popLast() else { return }
    let entries = open.hasMerge ? try Self.merged(open.entries) : open.entries
    let node = YAMLNode(open.isMapping ? .mapping(entries) : .sequence(open.items), at: open.position)
    if let anchor = open.anchor {
      let own = Size(nodes: size.nodes - open.before.nodes, textBytes: size.textBytes - open.before.textBytes)
      anchors[anchor] = Anchor(node: node, size: own, height: open.height + 1)
    }
    try add(node, height: open.height + 1, at: position)
  }

  private static let fewKeys = 8

  /// YAML 1.1's merge key, which Kubernetes' reader knows.
  private static let mergeKey = "<<"

  /// Entries with those of the mappings under `<<` added: own keys win, then the earlier mapping.
  private static func merged(_ entries: [YAMLEntry]) throws(YAMLError) -> [YAMLEntry] {
    var result = entries.filter { $0.key != mergeKey }
    var seenKeys = Set(result.map(\.key))
    for entry in entries where entry.key == mergeKey {
      let sources: [YAMLNode]
      if case .sequence(let items) = entry.value.value { sources = items } else { sources = [entry.value] }
      for source in sources {
        guard case .mapping(let inner) = source.value else {
          throw YAMLError(at: entry.position, "'<<' merges mappings, not \(source.kind)")
        }
        for item in inner where seenKeys.insert(item.key).inserted { result.append(item) }
      }
    }
    return result
  }

  /// Adds a finished node to the innermost collection, or makes it the root. A repeated key is noted, and its later value wins.
  private mutating func add(_ node: YAMLNode, height: Int = 0, at position: SourcePosition) throws(YAMLError) {
    guard let top = stack.last else {
      root = node
      return
    }
    top.height = max(top.height, height)
    guard top.isMapping else {
      top.items.append(node)
      return
    }
    guard let key = top.pendingKey else { throw YAMLError(at: position, "a mapping key must be a string") }
    let entry = YAMLEntry(key: key.text, position: key.position, value: node)
    top.pendingKey = nil
    guard top.isKeyRepeated, let earlier = top.entries.firstIndex(where: { $0.key == key.text }) else {
      top.entries.append(entry)
      return
    }
    try repeatedKeys.note(entry, after: top.entries[earlier].value, below: stack.dropLast().map { $0.pendingKey?.text })
    top.entries[earlier] = entry
  }
}
