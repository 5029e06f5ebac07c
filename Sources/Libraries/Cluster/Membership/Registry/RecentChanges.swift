import Primitives

/// A numbered log of recently changed registry keys, so that consumers can update without comparing all entries.
///
/// Kept in pieces: a registry is copied with every view of it, and a change then copies one piece.
struct RecentChanges: Hashable, Sendable {
  private var pieces: [[RegistryKey]] = []
  /// The sequence number of the first key in the first chunk. All chunks except the last are full.
  private var first: UInt64 = 0
  /// The sequence number of the next change.
  private(set) var end: UInt64 = 0

  private static let pieceKeys = 64

  mutating func note(_ changed: some Sequence<RegistryKey>) {
    for key in changed {
      let needsNewPiece = pieces.isEmpty || pieces.last?.count == Self.pieceKeys
      if needsNewPiece { pieces.append([]) }
      pieces[pieces.count - 1].append(key)
      end &+= 1
    }
    let dropped = pieces.count - 1 - RegistryLimits.recentChangesMax / Self.pieceKeys
    guard dropped > 0 else { return }
    pieces.removeFirst(dropped)
    first &+= UInt64(dropped * Self.pieceKeys)
  }

  /// Returns the keys changed from this sequence number on, or nil if it is too old or belongs to another registry.
  func since(_ number: UInt64) -> [RegistryKey]? {
    guard number >= first, number <= end else { return nil }
    let skipped = Int(number &- first)
    return Array(pieces[(skipped / Self.pieceKeys)...].joined().dropFirst(skipped % Self.pieceKeys))
  }
}

extension Registry {
  /// The current position in the sequence of changes.
  public var changeMark: UInt64 { recent.end }

  /// The keys of entries that may have changed since `mark`, or nil if `mark` is too old.
  public func keysChanged(since mark: UInt64) -> Set<RegistryKey>? { recent.since(mark).map(Set.init) }

  /// One workload as `workloads(live:)` has it; nil when there is none under the key.
  public func workload(_ key: RegistryKey, live: Set<NodeName>) -> PlacedWorkload? {
    entry(key).flatMap { placed($0, meshPort: meshPort(of: key.owner), live: live) }
  }

  /// Keys of an owner's workloads, those that are withdrawn included.
  public func workloadKeys(of name: NodeName) -> [RegistryKey] {
    (owners[name]?.byKey.keys.filter { $0.kind == .workload } ?? []).sorted()
  }

  public func keys(of kind: EntryKind) -> [RegistryKey] {
    ownerNames.flatMap { owners[$0]?.byKey.keys.filter { $0.kind == kind } ?? [] }
  }

  /// Returns the node's mutual TLS port.
  public func meshPort(of name: NodeName) -> UInt16 {
    guard case .node(let entry)? = owners[name]?.byKey[.node(name)]?.entry.content else { return 15008 }
    return entry.meshPort
  }
}
