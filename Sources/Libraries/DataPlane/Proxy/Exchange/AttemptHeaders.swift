import HTTPCodec

/// Request headers that the proxy adds for each attempt, which happens after a route's header removals have run.
struct AttemptHeaders: OptionSet {
  let rawValue: UInt8

  static let attemptCount = Self(rawValue: 1)
  static let expectedTimeout = Self(rawValue: 2)
  private static let names = (attemptCount: Names.attemptCount.bytes, expectedTimeout: Names.expectedTimeout.bytes)

  /// - Parameter name: in lower case.
  mutating func insert(named name: [UInt8]) {
    if name == Self.names.attemptCount { insert(.attemptCount) }
    if name == Self.names.expectedTimeout { insert(.expectedTimeout) }
  }
}
