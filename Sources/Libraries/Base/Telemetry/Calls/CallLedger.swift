import Primitives

/// Where a call went, beyond the labels of Istio's metrics. An empty text is unknown.
public struct CallWay: Hashable, Sendable {
  public var fromNode: String = ""
  public var toNode: String = ""
  /// The name of the workload, or the address of an endpoint that is none.
  public var replica: String = ""
  public var route: String = ""
  /// The method and path, as `FailingPaths` tells them apart.
  public var path: String = ""
  /// The proxy speaks TLS to a server outside the mesh.
  public var isTLS: Bool = false

  public init() {}
}

/// The calls of one worker since the ledger was last taken, by flow, way and result. `top`, the dashboard and trials go by it.
///
/// It is apart from Istio's metrics, whose series stay for the life of the process and must not multiply.
public struct CallLedger: Sendable {
  public struct Entry: Sendable {
    public let flow: FlowID
    public let way: CallWay
    public let result: CallResult
    /// The calls in each bucket of `RequestMetrics.durationScale`.
    public fileprivate(set) var buckets: InlineArray<20, UInt32> = .init(repeating: 0)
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
  private var table: SeriesTable = .init()

  public init() {}

  /// - Parameters:
  ///   - wayKey: differs between the ways of one flow.
  ///   - way: is called only for the first such call.
  public mutating func count(
    _ flow: FlowID, _ result: CallResult, nanoseconds: UInt64, at now: Instant, wayKey: UInt64, way: () -> CallWay
  ) {
    let key = SeriesTable.Key(flow: wayKey << 16 ^ UInt64(flow.index), outcome: result.packed)
    guard let index = table.value(for: key) ?? add(flow, result, key, way) else { return }
    entries[Int(index)].count(taking: nanoseconds, in: RequestMetrics.durationScale.bucket(of: nanoseconds), until: now)
  }

  /// Beyond one limit a call loses its way, and beyond another it is left out.
  @inline(never) private mutating func add(_ flow: FlowID, _ result: CallResult, _ key: SeriesTable.Key, _ way: () -> CallWay)
    -> Int32?
  {
    let keepsWay = entries.count < TelemetryLimits.ledgerWaysMax
    let key = keepsWay ? key : SeriesTable.Key(flow: UInt64(flow.index), outcome: result.packed)
    if let known = table.value(for: key) { return known }
    guard entries.count < TelemetryLimits.requestSeriesMax else { return nil }
    let index = Int32(entries.count)
    table.insert(index, for: key)
    entries.append(Entry(flow: flow, way: keepsWay ? way() : CallWay(), result: result))
    return index
  }
}
