/// Tells a cluster from every other one, also of the same name: 16 bytes, written into its log once.
public struct ClusterID: Hashable, Sendable, CustomStringConvertible {
  public static let byteCount = 16
  public let bytes: [UInt8]

  /// Nil for another number of bytes.
  public init?(bytes: some Collection<UInt8>) {
    guard bytes.count == Self.byteCount else { return nil }
    self.bytes = Array(bytes)
  }

  public var description: String { hexString(bytes) }
}
