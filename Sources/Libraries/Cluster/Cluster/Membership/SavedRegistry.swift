import Membership
import Primitives

/// Other nodes' registry entries as stored on disk, with the time at which they were valid.
public struct SavedRegistry: Sendable {
  public var entries: [SignedEntry]
  /// Unix seconds at saving. Certificates that have since expired were valid then, and no newer entries are available.
  public var savedAt: Int64

  init(entries: [SignedEntry], savedAt: Int64) {
    self.entries = entries
    self.savedAt = savedAt
  }

  /// Decodes the value of `StoredFact.registryEntries`.
  init?(bytes: [UInt8]) {
    var reader = ByteReader(bytes)
    guard let time = try? reader.uint64() else { return nil }
    savedAt = Int64(clamping: time)
    entries = []
    // Entries after an unreadable one are fetched from peers again.
    try? Registry.read(saved: Array(bytes.dropFirst(8)), into: &entries)
  }

  /// Loads the entries that verify against their owners' certificates into a new registry.
  func restore(into registry: inout Registry, by verifier: EntryVerifier, at now: Instant) {
    verifier.looking(backTo: savedAt) { registry.restore(entries, verify: verifier.verify, at: now) }
  }
}
