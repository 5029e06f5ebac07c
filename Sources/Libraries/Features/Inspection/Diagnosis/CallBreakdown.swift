import Telemetry

/// The recent calls to some services, with every fact that the proxies have kept.
public struct CallBreakdown: Hashable, Sendable, Codable {
  /// The calls with one source and one result.
  public struct Row: Hashable, Sendable, Codable {
    /// The current time step and those before it, which cover about a minute.
    static let minute: Int = CallSeriesSteps.minute + 1
    /// The two periods that count as the present, since the current one may have only just begun.
    static let latest: Range<Int> = 0..<2
    /// The periods of the last minute, plus one that aggregates the rest of the 15 minutes.
    static let periodCount: Int = minute + 1

    public var source: CallSource
    public var result: CallResult
    /// The latency histogram of each period, newest first.
    var periods: [DurationCounts] = Array(repeating: DurationCounts(), count: periodCount)

    func durations(inLast count: Int) -> DurationCounts { periods.prefix(count).reduce(into: DurationCounts()) { $0.add($1) } }
  }

  public internal(set) var rows: [Row] = []
  /// The baseline of each caller and service.
  var usual: [CallPair: CallBaseline] = [:]
  /// Since when some call of a pair has always been waiting long for an answer, in milliseconds since 1970.
  var waitingSince: [CallPair: UInt64] = [:]
  /// The nodes whose rows are here.
  var nodes: Set<String> = []
  /// The time that the last minute's periods cover.
  public internal(set) var seconds: Double = 60

  public init() {}

  public mutating func add(_ other: CallBreakdown, of node: String) {
    // Accept a node's rows only for calls that passed through it.
    rows += other.rows.filter { $0.source.link.map { $0.from == node || $0.to == node } ?? true }
    usual.merge(other.usual) { $0.adding($1) }
    waitingSince.merge(other.waitingSince, uniquingKeysWith: min)
    nodes.insert(node)
    seconds = other.seconds
  }

  public func keeping(where isKept: (CallPair) -> Bool) -> CallBreakdown {
    var kept = self
    kept.rows = rows.filter { isKept($0.source.pair) }
    kept.usual = usual.filter { isKept($0.key) }
    kept.waitingSince = waitingSince.filter { isKept($0.key) }
    return kept
  }

  /// The requests that wait for a node that has gone silent.
  func requests(awaiting node: String) -> UInt64 {
    let waiting: [Row] = rows.filter { $0.result.kind == .waiting && $0.result.cause == .nodeUnreachable }
    return waiting.filter { $0.source.toNode == node }.reduce(0) { $0 &+ $1.periods[0].total }
  }

  /// The last minute as the callers' nodes saw it.
  public func sums<Key: Hashable>(by key: (CallSource) -> Key?) -> [Key: CallTotals] {
    var sums: [Key: CallTotals] = [:]
    for row in rows where !row.source.isReceived && ![.handshake, .waiting, .roundTrip].contains(row.result.kind) {
      let durations = row.durations(inLast: Row.minute)
      guard durations.total > 0, !row.source.isAtGateway, let key = key(row.source) else { continue }
      sums[key, default: CallTotals()].add(row.result, durations)
    }
    return sums
  }
}

public struct CallTotals: Hashable, Sendable {
  /// Connections count as requests.
  public private(set) var requests: UInt64 = 0
  public private(set) var attempts: UInt64 = 0
  /// The number of failed attempts.
  public private(set) var failures: UInt64 = 0
  public private(set) var rejections: UInt64 = 0
  public private(set) var durations = DurationCounts()

  public init() {}

  mutating func add(_ result: CallResult, _ more: DurationCounts) {
    if result.kind == .request || result.kind == .connectionOpened { requests += more.total }
    if result.kind != .connectionEnded { attempts += more.total }
    if result.outcome.failure != nil { failures += more.total }
    guard result.kind == .request else { return }
    if result.answer == .rejection { rejections += more.total }
    durations.add(more)
  }
}
