import Primitives

extension Registry {
  private static let savedFormat: UInt8 = 1

  /// The keys of the rows to keep on the disk. This node writes its own anew when it starts.
  public var keysOfOthers: [RowKey] { owners.filter { $0.key != owner }.flatMap(\.value.rows.keys) }

  /// Reads the rows that versions up to 0.3.0 saved in one value. After an error `rows` has those before it.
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
}
