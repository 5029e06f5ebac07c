import Primitives

public typealias WorkloadIndex = Int

/// The workloads of a snapshot by index and by key. Copies share their parts, as those of `ChunkedArray`.
///
/// Indices are stable, except that the last workload takes the index of a removed one.
public struct WorkloadTable: RandomAccessCollection, Sendable {
  private var facts = ChunkedArray<WorkloadFacts>()
  /// Workload positions, sharded by the low bits of the key's hash.
  private var shards: [[Place]] = [[]]

  private struct Place: Sendable {
    let hash: UInt32
    var index: Int32
  }
  /// The average number of entries in a shard above which more shards are made.
  private static let shardPlaces = 16

  public init() {}
  public init(_ workloads: some Sequence<WorkloadFacts>) { for workload in workloads { append(workload) } }

  public var startIndex: Int { 0 }
  public var endIndex: Int { facts.count }
  public subscript(_ index: WorkloadIndex) -> WorkloadFacts { facts[index] }

  /// The workload called `<namespace>/<workload name>@<node>`.
  public func index(ofKey key: Span<UInt8>) -> WorkloadIndex? {
    let wanted = Self.folded(FNV1a.hash(key))
    for place in shards[Int(wanted) & (shards.count - 1)] where place.hash == wanted {
      if Self.has(facts[Int(place.index)], key) { return Int(place.index) }
    }
    return nil
  }

  public func index(ofKey key: [UInt8]) -> WorkloadIndex? { index(ofKey: key.span) }

  public var ofThisSite: [WorkloadFacts] { filter { $0.site == nil } }

  // MARK: Changing

  package mutating func append(_ workload: WorkloadFacts) {
    if facts.count >= shards.count * Self.shardPlaces { grow() }
    file(Place(hash: Self.hash(workload), index: Int32(clamping: facts.count)))
    facts.append(workload)
  }

  package mutating func replace(at index: WorkloadIndex, with workload: WorkloadFacts) {
    facts.replace(at: index, with: workload)
  }

  /// Removes a workload; the last one takes its index.
  package mutating func remove(at index: WorkloadIndex) {
    let last = facts.count - 1
    let gone = Self.hash(facts[index])
    shards[Int(gone) & (shards.count - 1)].removeAll { $0.index == index }
    if index != last {
      let moved = facts[last]
      let shard = Int(Self.hash(moved)) & (shards.count - 1)
      if let place = shards[shard].firstIndex(where: { $0.index == last }) {
        shards[shard][place].index = Int32(clamping: index)
      }
      facts.replace(at: index, with: moved)
    }
    facts.removeLast()
  }

  private mutating func file(_ place: Place) { shards[Int(place.hash) & (shards.count - 1)].append(place) }

  private mutating func grow() {
    let places = shards.flatMap { $0 }
    shards = Array(repeating: [], count: shards.count * 4)
    for place in places { file(place) }
  }

  // MARK: Keys

  /// Keys come from signed registrations, not from clients, so FNV-1a is enough.
  private static func folded(_ hash: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: hash ^ (hash >> 32)) }

  private static func hash(_ workload: WorkloadFacts) -> UInt32 {
    var hash = FNV1a()
    hash.add(workload.namespace.utf8)
    hash.add(ASCII.slash)
    hash.add(workload.name.utf8)
    hash.add(ASCII.at)
    hash.add(workload.keyPlace.utf8)
    return folded(hash.value)
  }

  private static func has(_ workload: WorkloadFacts, _ key: Span<UInt8>) -> Bool {
    let parts = (workload.namespace.utf8, workload.name.utf8, workload.keyPlace.utf8)
    let slash = parts.0.count
    let at = slash + 1 + parts.1.count
    guard key.count == at + 1 + parts.2.count, key[slash] == ASCII.slash, key[at] == ASCII.at else { return false }
    return equal(parts.0, key, from: 0) && equal(parts.1, key, from: slash + 1) && equal(parts.2, key, from: at + 1)
  }

  private static func equal(_ text: String.UTF8View, _ key: Span<UInt8>, from start: Int) -> Bool {
    var position = start
    for byte in text {
      if key[position] != byte { return false }
      position += 1
    }
    return true
  }
}
