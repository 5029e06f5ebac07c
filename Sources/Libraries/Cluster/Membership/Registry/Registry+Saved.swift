import Primitives

extension Registry {
  private static let savedFormat: UInt8 = 1

  /// The keys of the entries to persist. This node's own are excluded, since it republishes them at start.
  public var keysOfOthers: [RegistryKey] { owners.filter { $0.key != owner }.flatMap(\.value.byKey.keys) }

  /// Decodes the entries that versions up to 0.3.0 saved as one value. On an error, `entries` keeps those read so far.
  public static func read(saved: [UInt8], into entries: inout [SignedEntry]) throws(ByteError) {
    var reader = ByteReader(saved)
    guard try reader.uint8() == savedFormat else { throw .malformed }
    for _ in 0..<(try reader.count(max: RegistryLimits.ownersMax)) {
      for _ in 0..<(try reader.count(max: RegistryLimits.entriesPerOwnerMax)) { entries.append(try SignedEntry(from: &reader)) }
    }
    try reader.finish()
  }

  /// Stores an entry that another process of this node has verified, if it is newer. Such a copy is never forwarded.
  public mutating func adopt(verified payload: [UInt8], unlessAmong kept: Set<RegistryKey>, at now: Instant) {
    guard let adopted = try? RegistryEntry(payload: payload), !kept.contains(adopted.key) else { return }
    if let stored = entry(adopted.key), stored.version >= adopted.version { return }
    _ = store(adopted, SignedEntry(payload: payload, signature: []), at: now)
  }

  /// Restores saved entries in any order, verifying each as if it came from a peer.
  public mutating func restore(_ entries: [SignedEntry], verify: Verify, at now: Instant) {
    var ordered: [SignedEntry] = entries
    // Put node entries first, because they carry the certificates that verify the others.
    _ = ordered.partition { (try? RegistryEntry(payload: $0.payload))?.key.kind != .node }
    for start in stride(from: 0, to: ordered.count, by: RegistryLimits.entriesPerMessageMax) {
      _ = merge(Array(ordered[start...].prefix(RegistryLimits.entriesPerMessageMax)), verify: verify, at: now)
    }
  }
}
