/// A tree of limits by descriptors, as Envoy's reference rate-limit service is configured.
public struct RateLimitDomain: Sendable, Hashable {
  public var name: String
  public var root: Level

  public init(name: String, root: Level) {
    self.name = name
    self.root = root
  }

  /// The rules for one entry of a descriptor.
  public struct Level: Sendable, Hashable {
    public struct Entry: Sendable, Hashable {
      public var key: [UInt8]
      public var value: [UInt8]
      public init(key: [UInt8], value: [UInt8]) {
        self.key = key
        self.value = value
      }
    }
    public struct Wildcard: Sendable, Hashable {
      public var key: [UInt8]
      /// The literal parts between the asterisks.
      public var parts: [[UInt8]]
      public var rule: Rule
      /// Whether all values that match the wildcard share one counter.
      public var isShared: Bool
      public init(key: [UInt8], parts: [[UInt8]], rule: Rule, isShared: Bool) {
        self.key = key
        self.parts = parts
        self.rule = rule
        self.isShared = isShared
      }
    }

    public var exact: [Entry: Rule] = [:]
    /// The wildcard rules in configuration order. The first match wins.
    public var wildcards: [Wildcard] = []
    /// The fallback rule of each descriptor key, for values that match no other rule.
    public var others: [[UInt8]: Rule] = [:]

    public init() {}
  }

  public struct Rule: Sendable, Hashable {
    public var limit: RateLimit?
    public var next = Level()
    public init(limit: RateLimit? = nil) { self.limit = limit }
  }
}

/// How many requests one descriptor may have in a window of time.
public struct RateLimit: Sendable, Hashable {
  /// Windows begin at whole multiples of their length since 1970, by the clock.
  public enum Unit: String, Sendable, Hashable, CaseIterable {
    case second, minute, hour, day, week, month, year

    public var seconds: Int {
      switch self {
      case .second: 1
      case .minute: 60
      case .hour: 3600
      case .day: 86400
      case .week: 604_800
      case .month: 2_592_000
      case .year: 31_536_000
      }
    }
  }

  /// Nil: unlimited.
  public var requests: UInt32?
  public var unit: Unit
  /// The name by which other limits can replace this one.
  public var name: String
  public var replaces: [String]
  /// Shadow mode: requests are counted but never rejected.
  public var isShadow: Bool

  public init(
    requests: UInt32?, unit: Unit = .second, name: String = "", replaces: [String] = [], isShadow: Bool = false
  ) {
    self.requests = requests
    self.unit = unit
    self.name = name
    self.replaces = replaces
    self.isShadow = isShadow
  }
}
