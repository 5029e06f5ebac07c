enum CompressionLimits {
  /// Memory of all encoders of a node: 240 responses at once with gzip, 30 with brotli or zstd. Further ones go out as they are, so
  /// clients that stall cannot exhaust the node.
  static let encoderBytes = 64 << 20
  /// The output buffer size for one call to a compression library.
  static let stepBytes = 16 << 10
  /// zstd's window and tables, as powers of two. The library's defaults take 30 MiB from level 9 on.
  static let zstdWindowBits: Int32 = 17
  static let zstdChainBits: Int32 = 16
}
