import Primitives

/// Details of a call's destination that Istio's standard metric labels lack. An empty string means unknown.
public struct CallPath: Hashable, Sendable {
  public var fromNode: String = ""
  public var toNode: String = ""
  /// The workload's name, or the address if the endpoint is not a workload.
  public var replica: String = ""
  public var route: String = ""
  /// The request's method and path template, as returned by `FailingPaths`.
  public var path: String = ""
  /// The proxy speaks TLS to a server outside the mesh.
  public var isTLS: Bool = false

  public init() {}
}

/// A worker's call counts since the last collection, by flow, `CallPath` and result, for `top`, the dashboard and trials.
///
/// It is apart from Istio's metrics, whose series stay for the life of the process and must not multiply.
public struct CallLedger: Sendable {
  public struct Entry: Sendable {
    public let flow: FlowID
    public let way: CallPath
    public let result: CallResult
    /// The calls in each bucket of `RequestMetrics.durationScale`.
    public fileprivate(set) var buckets = InlineArray<20, UInt32>(repeating: 0)
    public fileprivate(set) var nanoseconds: UInt64 = 0
    /// When the earliest of the calls began, by the monotonic clock.
    public fileprivate(set) var earliestStart: UInt64 = .max

    fileprivate mutating func count(taking time: UInt64, in bucket: Int, until now: Instant) {
      buckets[bucket] &+= 1
      nanoseconds &+= time
      earliestStart = min(earliestStart, now.nanoseconds &- time)
    }
  }

  public private(set) var entries: [Entry] = []
  private var table = SeriesTable()

  public init() {}

  /// Counts one call and its duration.
  ///
  /// - Parameters:
  ///   - wayKey: a key that distinguishes the `CallPath`s of one flow.
  ///   - way: builds the `CallPath`. It runs only when the call starts a new entry.
  public mutating func count(
    _ flow: FlowID, _ result: CallResult, nanoseconds: UInt64, at now: Instant, wayKey: UInt64, way: () -> CallPath
  ) {
    let key = SeriesTable.Key(flow: wayKey << 16 ^ UInt64(flow.index), outcome: result.packed)
    guard let index = table.value(for: key) ?? add(flow, result, key, way) else { return }
    entries[Int(index)].count(taking: nanoseconds, in: RequestMetrics.durationScale.bucket(of: nanoseconds), until: now)
  }

  /// Past a first limit on entries, a call is counted without its `CallPath`. Past a second limit, it is dropped.
  @inline(never) private mutating func add(_ flow: FlowID, _ result: CallResult, _ key: SeriesTable.Key, _ way: () -> CallPath)
    -> Int32?
  {
    let keepsWay = entries.count < TelemetryLimits.ledgerWaysMax
    let key = keepsWay ? key : SeriesTable.Key(flow: UInt64(flow.index), outcome: result.packed)
    // The key without a `CallPath` may have an entry already.
    if let known = table.value(for: key) { return known }
    guard entries.count < TelemetryLimits.requestSeriesMax else { return nil }
    let index = Int32(entries.count)
    table.insert(index, for: key)
    entries.append(Entry(flow: flow, way: keepsWay ? way() : CallPath(), result: result))
    return index
  }
}
