import Primitives

/// Indexes a virtual host's route matches by path, so that a request is tested only against those that its path can satisfy, in
/// their configured order.
public final class RouteIndex: Sendable {
  /// One match of a route. `match` is nil for a route without conditions.
  public struct Alternative: Sendable {
    public let route: Int
    public let match: Int?

    public init(route: Int, match: Int?) {
      self.route = route
      self.match = match
    }
  }

  /// All matches in their configured order. The lists below hold indices into this array.
  private let alternatives: [Alternative]
  /// Maps each case-folded exact path to the index of its matches in `groups`.
  private let exact: ByteTable<Int>
  private let groups: [[Int32]]
  private let prefixes: PrefixTree
  /// The matches that test the path by regular expression, or do not test it.
  private let others: [Int32]

  /// With fewer alternatives than this, a linear scan is as fast as the index.
  private static let alternativesMin = 8

  /// Returns nil if a linear scan would be as fast.
  public init?(_ routes: [Route]) {
    let count = routes.reduce(0) { $0 + max(1, $1.matches.count) }
    guard count >= Self.alternativesMin else { return nil }
    var alternatives: [Alternative] = []
    var exact: [[UInt8]: [Int32]] = [:]
    var prefixes: [[UInt8]: [Int32]] = [:]
    var others: [Int32] = []
    for (route, written) in routes.enumerated() {
      if written.matches.isEmpty {
        others.append(Int32(clamping: alternatives.count))
        alternatives.append(Alternative(route: route, match: nil))
      }
      for (match, condition) in written.matches.enumerated() {
        let number = Int32(clamping: alternatives.count)
        switch condition.path {
        case .exact(let path): exact[path.map(ASCII.lowercased), default: []].append(number)
        case .prefix(let prefix) where !prefix.isEmpty: prefixes[prefix.map(ASCII.lowercased), default: []].append(number)
        case .segmentPrefix(let prefix):
          let whole = prefix.last == ASCII.slash ? prefix.dropLast() : prefix[...]
          if whole.isEmpty { others.append(number) } else { prefixes[whole.map(ASCII.lowercased), default: []].append(number) }
        case .prefix, .regex, nil: others.append(number)
        }
        alternatives.append(Alternative(route: route, match: match))
      }
    }
    guard others.count <= count / 2 else { return nil }
    self.alternatives = alternatives
    let paths = exact.keys.sorted { $0.lexicographicallyPrecedes($1) }
    self.exact = ByteTable(paths.enumerated().map { (key: $0.element, value: $0.offset) })
    groups = paths.map { exact[$0] ?? [] }
    self.prefixes = PrefixTree(prefixes)
    self.others = others
  }

  /// Calls `body` in order with each match that `path` could satisfy, and returns the first match for which `body` returns true.
  public func first(for path: Span<UInt8>, where body: (Alternative) -> Bool) -> Alternative? {
    let group = exact[path]
    let prefix = prefixes.longest(of: path)
    var floor: Int32 = 0
    while let number = next(from: floor, group, prefix) {
      let alternative = alternatives[Int(number)]
      if body(alternative) { return alternative }
      floor = number + 1
    }
    return nil
  }

  /// The lowest number of an alternative, from `floor` on, among `others`, the exact path's `group`, and the node `prefix` with
  /// its ancestors. Repeated calls thus merge these ascending lists without allocating.
  private func next(from floor: Int32, _ group: Int?, _ prefix: Int?) -> Int32? {
    var nearest = Self.first(of: others, from: floor)
    func offer(_ number: Int32?) { if let number, number < (nearest ?? .max) { nearest = number } }
    if let group { offer(Self.first(of: groups[group], from: floor)) }
    var node = prefix
    while let current = node {
      offer(Self.first(of: prefixes.nodes[current].alternatives, from: floor))
      node = prefixes.nodes[current].parent
    }
    return nearest
  }

  /// The first number of an ascending list that is at least `floor`.
  private static func first(of numbers: [Int32], from floor: Int32) -> Int32? {
    let low = numbers.partitionPoint { $0 < floor }
    return low < numbers.count ? numbers[low] : nil
  }
}

/// Sorted path prefixes, each linked to its longest stored prefix, so that all prefixes of a path form a chain.
struct PrefixTree: Sendable {
  struct Node: Sendable {
    let prefix: [UInt8]
    let parent: Int?
    let alternatives: [Int32]
  }

  let nodes: [Node]

  /// - Parameter prefixes: in lower case, not empty.
  init(_ prefixes: [[UInt8]: [Int32]]) {
    var nodes: [Node] = []
    for prefix in prefixes.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
      var parent = nodes.indices.last
      while let candidate = parent, !prefix.starts(with: nodes[candidate].prefix) { parent = nodes[candidate].parent }
      nodes.append(Node(prefix: prefix, parent: parent, alternatives: prefixes[prefix] ?? []))
    }
    self.nodes = nodes
  }

  /// The longest prefix that `path` begins with, whatever its case.
  func longest(of path: Span<UInt8>) -> Int? {
    // Binary search for the last entry not greater than the path. Every stored prefix of the path is a prefix of it too.
    let low = nodes.partitionPoint { !Self.isGreater($0.prefix, path) }
    var found: Int? = low > 0 ? low - 1 : nil
    while let node = found, !Self.begins(path, with: nodes[node].prefix) { found = nodes[node].parent }
    return found
  }

  private static func isGreater(_ prefix: [UInt8], _ path: Span<UInt8>) -> Bool {
    for index in 0..<min(prefix.count, path.count) {
      let byte = ASCII.lowercased(path[index])
      if prefix[index] != byte { return prefix[index] > byte }
    }
    return prefix.count > path.count
  }

  private static func begins(_ path: Span<UInt8>, with prefix: [UInt8]) -> Bool {
    guard path.count >= prefix.count else { return false }
    for index in prefix.indices where ASCII.lowercased(path[index]) != prefix[index] { return false }
    return true
  }
}
