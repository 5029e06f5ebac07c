import Primitives

/// Time limits of one request.
public enum RequestTimeouts {
  /// The total time allowed: the caller's own limit, capped by the route's. nil means no limit; so does zero.
  public static func total(route: Duration?, caller: Duration?) -> Duration? {
    switch (positive(route), positive(caller)) {
    case (let route?, let caller?): min(route, caller)
    case (let one?, nil), (nil, let one?): one
    case (nil, nil): nil
    }
  }

  private static func positive(_ duration: Duration?) -> Duration? {
    duration.flatMap { $0 > .zero ? $0 : nil }
  }

  /// Parses `grpc-timeout`: at most eight digits and one of `H M S m u n`; nil when malformed.
  public static func grpcTimeout(_ value: Span<UInt8>) -> Duration? {
    let digits = value.count - 1
    guard digits >= 1, digits <= TrafficLimits.grpcTimeoutDigitsMax else { return nil }
    var number: Int64 = 0
    for index in 0..<digits {
      guard ASCII.isDigit(value[index]) else { return nil }
      number = number * 10 + Int64(value[index] - ASCII.zero)
    }
    switch value[digits] {
    case UInt8(ascii: "H"): return .seconds(number * 3600)
    case UInt8(ascii: "M"): return .seconds(number * 60)
    case UInt8(ascii: "S"): return .seconds(number)
    case UInt8(ascii: "m"): return .milliseconds(number)
    case UInt8(ascii: "u"): return .microseconds(number)
    case UInt8(ascii: "n"): return .nanoseconds(number)
    default: return nil
    }
  }
}
