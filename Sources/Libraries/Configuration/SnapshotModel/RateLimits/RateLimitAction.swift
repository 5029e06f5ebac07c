/// What one entry of a descriptor is taken from (Envoy, `RateLimit.Action`).
public enum RateLimitAction: Sendable, Hashable {
  case sourceCluster
  case destinationCluster
  case requestHeader(name: [UInt8], key: [UInt8], skipIfAbsent: Bool)
  case remoteAddress
  /// The client address masked to a prefix, so that clients in one subnet share a limit.
  case maskedRemoteAddress(ipv4Bits: Int, ipv6Bits: Int)
  case genericKey(key: [UInt8], value: [UInt8])
  /// - Parameter expected: whether the conditions have to hold, or to fail.
  case headerValueMatch(key: [UInt8], value: [UInt8], conditions: [RateLimitCondition], expected: Bool)
  /// A claim of the verified token, or a value that a script has set. The path begins with the namespace.
  case metadata(path: [String], key: [UInt8], fallback: [UInt8]?, skipIfAbsent: Bool)
  case queryParameter(name: [UInt8], key: [UInt8], skipIfAbsent: Bool)
  /// The identity that the caller's certificate proves.
  case principal(key: [UInt8])
}

/// A condition on a header (Envoy, `HeaderMatcher`).
public struct RateLimitCondition: Sendable, Hashable {
  public var field: FieldMatch
  public var isInverted: Bool

  public init(_ field: FieldMatch, isInverted: Bool = false) {
    self.field = field
    self.isInverted = isInverted
  }
}
