import Primitives

/// A sharded copy-on-write table of objects. Changing one object copies only its shard.
public struct ObjectTable: Sendable, Equatable, Sequence {
  private typealias Part = [RecordKey: ObjectRecord]
  /// At the maximum number of objects, each shard holds about 200.
  private static let partsCount = 256

  private var parts = [Part](repeating: [:], count: Self.partsCount)
  /// Groups without objects have no entry.
  private var countsByGroup: [String: Int] = [:]

  init() {}

  public var count: Int { countsByGroup.values.reduce(0, +) }
  public var isEmpty: Bool { countsByGroup.isEmpty }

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
      // No sort key is a prefix of another, so two keys always differ before either ends.
      while left + 1 < starts[a + 1], words[left] == words[right] {
        left += 1
        right += 1
      }
      return words[left] < words[right]
    }
    return order.map { found[$0] }
  }

  /// The keys, in unspecified order.
  public var keys: some Sequence<RecordKey> { lazy.map(\.key) }
  public var values: some Sequence<ObjectRecord> { lazy.map(\.value) }

  public func makeIterator() -> some IteratorProtocol<(key: RecordKey, value: ObjectRecord)> {
    parts.lazy.joined().makeIterator()
  }
}
