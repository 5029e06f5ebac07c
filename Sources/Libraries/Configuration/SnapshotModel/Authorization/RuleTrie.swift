import Primitives

/// Finds the rules whose values can match a text, in one pass over it: a radix tree of exact values and prefixes.
///
/// Each node knows all rules that match any text reaching it, so the deepest node has the answer.
struct RuleTrie: Sendable {
  private struct Node: Sendable {
    /// The bytes on the edge from the parent node.
    var edge: [UInt8]
    /// First bytes of the children's edges.
    var firstBytes: [UInt8] = []
    var children: [Int] = []
    /// The index of the bit set of rules whose prefix ends at this node or an ancestor.
    var prefixes = 0
    /// The index of the bit set of rules that match a value ending at this node.
    var exact = 0
  }

  private var nodes = [Node(edge: [])]
  /// All bit sets, concatenated. Each has one bit per rule.
  private var sets: [UInt64] = []
  /// For each bit set, the range of words outside which all bits are zero.
  private var extents: [Range<Int>] = []
  /// The number of 64-bit words in each set.
  private let width: Int
  /// The index of the set of rules that match a call without this attribute.
  static let missing = 0
  /// Whether no rule has an indexable condition on the attribute.
  let isEmpty: Bool

  struct Entry {
    var text: [UInt8]
    var isPrefix: Bool
    var rule: Int

    /// The entry for `set(forLenient:)`: in lower case, and with a final slash if it is exact.
    var lenient: Entry {
      let end: [UInt8] = isPrefix || text.last == ASCII.slash ? [] : [ASCII.slash]
      return Entry(text: text.map(ASCII.lowercased) + end, isPrefix: isPrefix, rule: rule)
    }
  }

  /// - Parameters:
  ///   - always: rules that can match whatever the text is.
  ///   - missing: rules that can match where there is no text.
  init(_ entries: [Entry], always: [Int], missing: [Int], ruleCount: Int) {
    width = (ruleCount + 63) / 64
    isEmpty = entries.isEmpty
    var entriesByNode: [[Entry]] = [[]]
    for entry in entries {
      let node = insert(entry.text)
      while entriesByNode.count < nodes.count { entriesByNode.append([]) }
      entriesByNode[node].append(entry)
    }
    while entriesByNode.count < nodes.count { entriesByNode.append([]) }
    // This is the first set, so its number is `Self.missing`.
    addSet(missing, to: nil)
    let root = addSet(always, to: nil)
    // From the root down, each node adds its own rules to what it inherits.
    var pending = [(node: 0, inherited: root)]
    while let (node, inherited) = pending.popLast() {
      let prefixes = entriesByNode[node].filter(\.isPrefix).map(\.rule)
      nodes[node].prefixes = prefixes.isEmpty ? inherited : addSet(prefixes, to: inherited)
      let exact = entriesByNode[node].filter { !$0.isPrefix }.map(\.rule)
      nodes[node].exact = exact.isEmpty ? nodes[node].prefixes : addSet(exact, to: nodes[node].prefixes)
      pending += nodes[node].children.map { ($0, nodes[node].prefixes) }
    }
  }

  /// Adds rules to a copy of the set numbered `base`, and returns the copy's number.
  @discardableResult
  private mutating func addSet(_ rules: [Int], to base: Int?) -> Int {
    let start = sets.count
    if let base {
      sets += Array(sets[base * width..<(base + 1) * width])
    } else {
      sets += [UInt64](repeating: 0, count: width)
    }
    for rule in rules { sets[start + rule / 64] |= 1 << UInt64(rule % 64) }
    let used = (0..<width).filter { sets[start + $0] != 0 }
    extents.append((used.first ?? 0)..<(used.last ?? -1) + 1)
    return start / width
  }

  /// Returns the node at which `text` ends, and adds the nodes that this needs.
  private mutating func insert(_ text: [UInt8]) -> Int {
    var node = 0
    var rest = text[...]
    while let first = rest.first {
      guard let position = nodes[node].firstBytes.firstIndex(of: first) else {
        nodes.append(Node(edge: Array(rest)))
        nodes[node].firstBytes.append(first)
        nodes[node].children.append(nodes.count - 1)
        return nodes.count - 1
      }
      let child = nodes[node].children[position]
      let edge = nodes[child].edge
      let common = zip(edge, rest).prefix { $0 == $1 }.count
      if common < edge.count {
        // Split the edge by inserting a node for the common prefix above the child.
        nodes.append(Node(edge: Array(edge[..<common]), firstBytes: [edge[common]], children: [child]))
        nodes[child].edge.removeFirst(common)
        nodes[node].children[position] = nodes.count - 1
        node = nodes.count - 1
      } else {
        node = child
      }
      rest = rest.dropFirst(common)
    }
    return node
  }

  /// Returns the index of the bit set of rules that can match `text`.
  @inline(__always) func set(for text: Span<UInt8>) -> Int {
    var node = 0
    var position = 0
    while position < text.count {
      guard let found = nodes[node].firstBytes.firstIndex(of: text[position]) else { return nodes[node].prefixes }
      let child = nodes[node].children[found]
      guard starts(text, with: nodes[child].edge, from: position) else { return nodes[node].prefixes }
      position += nodes[child].edge.count
      node = child
    }
    return nodes[node].exact
  }

  @inline(__always) private func starts(_ text: Span<UInt8>, with edge: [UInt8], from position: Int) -> Bool {
    guard text.count - position >= edge.count else { return false }
    for index in edge.indices where edge[index] != text[position + index] { return false }
    return true
  }

  /// Like `set(for:)`, but reads the path in lower case and with a final slash.
  @inline(__always) func set(forLenient path: Span<UInt8>) -> Int {
    let count = path.isEmpty || path[path.count - 1] != ASCII.slash ? path.count + 1 : path.count
    var node = 0
    var position = 0
    while position < count {
      guard let found = nodes[node].firstBytes.firstIndex(of: Self.byte(ofLenient: path, at: position)) else {
        return nodes[node].prefixes
      }
      let child = nodes[node].children[found]
      let length = nodes[child].edge.count
      guard count - position >= length else { return nodes[node].prefixes }
      for index in 1..<length where nodes[child].edge[index] != Self.byte(ofLenient: path, at: position + index) {
        return nodes[node].prefixes
      }
      position += length
      node = child
    }
    return nodes[node].exact
  }

  @inline(__always) private static func byte(ofLenient path: Span<UInt8>, at position: Int) -> UInt8 {
    position < path.count ? ASCII.lowercased(path[position]) : ASCII.slash
  }

  func extent(ofSet set: Int) -> Range<Int> { extents[set] }

  /// The rules `64 * word ..< 64 * (word + 1)` of a set.
  func word(_ word: Int, ofSet set: Int) -> UInt64 { sets[set * width + word] }
}
