import Primitives

extension Registry {
  private static let savedFormat: UInt8 = 1

  /// The signed rows of all other owners, to be kept on the disk. This node writes its own anew when it starts.
  public func saved() -> [UInt8] {
    let others = ownerNames.filter { $0 != owner }
    var writer = ByteWriter(reserving: bytes + 64)
    writer.uint8(Self.savedFormat)
    writer.count(others.count)
    for name in others {
      guard let rows = owners[name] else { continue }
      // The node row brings the certificates for the rest.
      let inOrder = rows.inOrder.filter { $0.row.key.kind == .node } + rows.inOrder.filter { $0.row.key.kind != .node }
      writer.count(inOrder.count)
      for stored in inOrder { stored.signed.encode(into: &writer) }
    }
    return writer.bytes
  }

  /// The keys of what `saved` writes.
  public var keysOfOthers: [RowKey] { owners.filter { $0.key != owner }.flatMap(\.value.rows.keys) }

  /// Reads what `saved` wrote. After an error `rows` has those before it.
  public static func read(saved: [UInt8], into rows: inout [SignedRow]) throws(ByteError) {
    var reader = ByteReader(saved)
    guard try reader.uint8() == savedFormat else { throw .malformed }
    for _ in 0..<(try reader.count(max: RegistryLimits.ownersMax)) {
      for _ in 0..<(try reader.count(max: RegistryLimits.rowsPerOwnerMax)) { rows.append(try SignedRow(from: &reader)) }
    }
    try reader.finish()
  }

  /// Takes rows in any order, each verified as if it came from a peer.
  public mutating func restore(_ rows: [SignedRow], verify: Verify, at now: Instant) {
    var ordered: [SignedRow] = rows
    // The node rows bring the certificates for the rest.
    _ = ordered.partition { (try? Row(payload: $0.payload))?.key.kind != .node }
    for start in stride(from: 0, to: ordered.count, by: RegistryLimits.rowsPerMessageMax) {
      _ = merge(Array(ordered[start...].prefix(RegistryLimits.rowsPerMessageMax)), verify: verify, at: now)
    }
  }

  /// `read`, then `restore`.
  package mutating func restore(_ saved: [UInt8], verify: Verify, at now: Instant) throws(ByteError) {
    var rows: [SignedRow] = []
    defer { restore(rows, verify: verify, at: now) }
    try Self.read(saved: saved, into: &rows)
  }
}
