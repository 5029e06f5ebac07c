import Membership
import Primitives

/// The registry rows of other nodes as they are kept on the disk, with the time when they were good.
public struct SavedRows: Sendable {
  public var rows: [SignedRow]
  /// Wall clock in seconds: certificates that have expired since were valid then, and the rows are the last word there is.
  public var savedAt: Int64

  init(rows: [SignedRow], savedAt: Int64) {
    self.rows = rows
    self.savedAt = savedAt
  }

  /// Of `StoredFact.registryRows`.
  init?(bytes: [UInt8]) {
    var reader = ByteReader(bytes)
    guard let time = try? reader.uint64() else { return nil }
    savedAt = Int64(clamping: time)
    rows = []
    // Rows after one that cannot be read come from peers again.
    try? Registry.read(saved: Array(bytes.dropFirst(8)), into: &rows)
  }

  /// Puts the rows that their owners' certificates prove into a registry that has just been made.
  func restore(into registry: inout Registry, by verifier: RowVerifier, at now: Instant) {
    verifier.looking(backTo: savedAt) { registry.restore(rows, verify: verifier.verify, at: now) }
  }
}
