import Primitives

/// All registry entries of one owner, with checksums for cheap comparison.
struct OwnerEntries: Hashable, Sendable {
  struct Stored: Hashable, Sendable {
    let entry: RegistryEntry
    let signed: SignedEntry
    /// The local time at which this node received or wrote the entry.
    let storedAt: Instant
    let hash: UInt64
  }

  private(set) var byKey: [RegistryKey: Stored] = [:]
  /// The highest version seen.
  private(set) var version = EntryVersion.zero
  /// Entries below this version are invalid: they are from an earlier incarnation, or were compacted.
  private(set) var floor = EntryVersion.zero
  /// The certificate chain from the owner's node entry, or empty until that arrives.
  private(set) var certificates: [[UInt8]] = []
  private(set) var bytes = 0
  /// The sum of the entries' hashes, which is independent of their order.
  private(set) var hash: UInt64 = 0
  /// Set when the owner signed two entries with one version. Pulling again is pointless until its version advances.
  var equivocatedAt: EntryVersion?

  var inOrder: [Stored] { byKey.values.sorted { $0.entry.version < $1.entry.version } }
  var node: Stored? { byKey.values.first { $0.entry.key.kind == .node } }
  var tombstones: [Stored] { inOrder.filter(\.entry.isTombstone) }

  /// Returns the total size that the owner's entries would have after storing this one.
  func bytes(afterStoring signed: SignedEntry, for key: RegistryKey) -> Int {
    bytes - (byKey[key]?.signed.bytes ?? 0) + signed.bytes
  }

  /// Stores an entry and returns the resulting changes, including the entries that it invalidates.
  mutating func store(_ entry: RegistryEntry, _ signed: SignedEntry, at now: Instant) -> [RegistryChange] {
    let stored = Stored(entry: entry, signed: signed, storedAt: now, hash: Self.hash(signed.payload))
    let old = byKey.updateValue(stored, forKey: entry.key)
    bytes += signed.bytes - (old?.signed.bytes ?? 0)
    hash = hash &+ stored.hash &- (old?.hash ?? 0)
    version = max(version, entry.version)
    if let equivocated = equivocatedAt, entry.version > equivocated { equivocatedAt = nil }
    var changes = [RegistryChange(old: old?.entry, new: entry)]
    if case .node(let node) = entry.content {
      certificates = node.certificates
      if node.floor > floor {
        floor = node.floor
        changes += removeBelowFloor()
      }
    }
    return changes
  }

  private mutating func removeBelowFloor() -> [RegistryChange] {
    var changes: [RegistryChange] = []
    for stored in inOrder where stored.entry.version < floor && stored.entry.key.kind != .node {
      byKey[stored.entry.key] = nil
      bytes -= stored.signed.bytes
      hash = hash &- stored.hash
      changes.append(RegistryChange(old: stored.entry, new: nil))
    }
    return changes
  }

  /// A weak hash suffices: an owner that makes its entries collide only hides its own updates.
  static func hash(_ bytes: [UInt8]) -> UInt64 { FNV1a.hash(bytes) }

  /// The owner's share of the digest of the whole registry.
  func digest(of owner: NodeName) -> UInt64 {
    var writer = ByteWriter(reserving: 80)
    writer.string(owner.string)
    version.encode(into: &writer)
    writer.uint64(hash)
    return Self.hash(writer.bytes)
  }
}
