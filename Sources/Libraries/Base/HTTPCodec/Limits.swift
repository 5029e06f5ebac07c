/// Limits of one HTTP/1 message. Every field has its unit and the reason for its default.
public struct MessageLimits: Hashable, Sendable {
  /// Bytes of a head: start line, field lines and the empty line. Envoy's default of 60 KiB; over it 431. Trailers may have as many.
  public var headBytes = 60 * 1024
  /// Field lines in a head, and in trailers. Envoy's default of 100; over it 431.
  public var fields = 100
  /// Bytes of one chunk-size line with its extensions: extensions carry nothing we use, and feed slow attacks.
  public var chunkLineBytes = 256
  /// The maximum chunk size, 2^31−1, so that it cannot overflow a signed integer in the next hop's parser.
  public var chunkBytes: UInt64 = 0x7FFF_FFFF

  public init() {}
}
