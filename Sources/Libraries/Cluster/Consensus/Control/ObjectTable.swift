import Primitives

/// Objects by key. Copies share what they have in common: changing one object copies the part that it stands in, not the table.
public struct ObjectTable: Sendable, Equatable, Sequence {
  private typealias Part = [RecordKey: ObjectRecord]
  /// With the most objects that a state may hold, a part has some two hundred.
  private static let partsCount = 256

  private var parts = [Part](repeating: [:], count: Self.partsCount)
  /// Groups without objects have no entry.
  private var countsByGroup: [String: Int] = [:]
  public private(set) var count = 0

  init() {}

  public var isEmpty: Bool { count == 0 }

  public func hasAny(in group: String) -> Bool { countsByGroup[group] != nil }

  public subscript(key: RecordKey) -> ObjectRecord? {
    get { parts[Self.part(of: key)][key] }
    set {
      let part = Self.part(of: key)
      let before = parts[part].count
      parts[part][key] = newValue
      let added = parts[part].count - before
      let inGroup = countsByGroup[key.group, default: 0] + added
      countsByGroup[key.group] = inGroup > 0 ? inGroup : nil
      count += added
    }
  }

  @discardableResult
  mutating func removeValue(forKey key: RecordKey) -> ObjectRecord? {
    let old = self[key]
    self[key] = nil
    return old
  }

  private static func part(of key: RecordKey) -> Int { key.digest & (partsCount - 1) }

  /// The objects whose keys are wanted, in the order of keys.
  public func inKeyOrder(where isWanted: (RecordKey) -> Bool) -> [(key: RecordKey, object: ObjectRecord)] {
    var found: [(key: RecordKey, object: ObjectRecord)] = []
    var words: [UInt64] = []
    var starts = [0]
    for part in parts {
      for (key, object) in part where isWanted(key) {
        found.append((key, object))
        key.appendSortKey(to: &words)
        starts.append(words.count)
      }
    }
    // Indices and integers are sorted: comparing and moving the strings themselves is mostly reference counting.
    let order = found.indices.sorted { a, b in
      var left = starts[a]
      var right = starts[b]
      // No sort key is the beginning of another.
      while left + 1 < starts[a + 1], words[left] == words[right] {
        left += 1
        right += 1
      }
      return words[left] < words[right]
    }
    return order.map { found[$0] }
  }

  /// In no order.
  public var keys: some Sequence<RecordKey> { lazy.map(\.key) }
  public var values: some Sequence<ObjectRecord> { lazy.map(\.value) }

  public func makeIterator() -> some IteratorProtocol<(key: RecordKey, value: ObjectRecord)> {
    parts.lazy.joined().makeIterator()
  }
}
