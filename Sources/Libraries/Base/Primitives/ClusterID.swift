/// A cluster's unique 16-byte id, written once to its Raft log. It distinguishes clusters with the same name.
public struct ClusterID: Hashable, Sendable, CustomStringConvertible {
  public static let byteCount = 16
  public let bytes: [UInt8]

  /// Returns nil unless there are exactly 16 bytes.
  public init?(bytes: some Collection<UInt8>) {
    guard bytes.count == Self.byteCount else { return nil }
    self.bytes = Array(bytes)
  }

  public var description: String { hexString(bytes) }
}
