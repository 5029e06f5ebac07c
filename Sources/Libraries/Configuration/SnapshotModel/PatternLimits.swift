/// What a user's regular expression may cost.
public enum PatternLimits {
  /// Bytes of its text (Istio's own limit).
  public static let bytesMax = 1024
  /// Bytes RE2 may use to compile and run one pattern, and instructions of its program (Envoy warns at 1,000).
  public static let memoryBytesMax: Int64 = 1 << 20
  public static let programMax: Int32 = 10_000
}
