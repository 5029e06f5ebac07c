import Primitives
import Telemetry

/// The traffic along one edge of the service graph: the calls of all nodes, added up.
public struct CallFlow: Sendable {
  public private(set) var latest = CallNumbers()
  public private(set) var minute = CallNumbers()
  /// Requests per second.
  private var latestRate = 0.0
  private var minuteRate = 0.0
  /// The number of requests in the last 15 minutes.
  public private(set) var requests: UInt64 = 0
  public private(set) var failures: UInt64 = 0
  /// When the calls began to fail, in milliseconds since 1970; nil if they are not failing.
  public private(set) var failingSince: UInt64?
  public private(set) var fault: CallFault?

  public init() {}

  /// - Parameter milliseconds: the current time, since 1970.
  public init(_ call: RecentCalls.Call, over seconds: Double, at milliseconds: UInt64) {
    latest = call.latest
    minute = call.minute
    latestRate = seconds > 0 ? Double(call.latest.requests) / seconds : 0
    let elapsed = seconds < CallSeriesSteps.seconds ? seconds : seconds - CallSeriesSteps.seconds
    minuteRate = Double(call.minute.requests) / (Double(CallSeriesSteps.minute) * CallSeriesSteps.seconds + elapsed)
    requests = call.requests
    failures = call.failures
    fault = call.fault
    failingSince = call.stepsFailing.map { steps in
      let (now, _) = CallSeriesSteps.step(at: milliseconds)
      return (now - min(now, steps)) * CallSeriesSteps.milliseconds
    }
  }

  public mutating func add(_ other: CallFlow) {
    latest.add(other.latest)
    minute.add(other.minute)
    latestRate += other.latestRate
    minuteRate += other.minuteRate
    requests &+= other.requests
    failures &+= other.failures
    if let since = other.failingSince, since < (failingSince ?? .max) { failingSince = since }
    // Keeps the fault of the call that fails most often.
    if let fault = other.fault, self.fault == nil || other.minute.failures > minute.failures / 2 { self.fault = fault }
  }

  // MARK: As shown

  /// Whether there is enough traffic to use the last few seconds rather than the last minute.
  var isBusy: Bool { latest.requests >= HealthRules.requestsMin || minute.requests >= HealthRules.requestsMin * 3 }
  public var numbers: CallNumbers { isBusy ? latest : minute }
  /// Requests a second.
  public var rate: Double { isBusy ? latestRate : minuteRate }
  /// In milliseconds; nil without requests.
  public var p50: Double? { numbers.durations.percentile(0.5) }
  public var p99: Double? { numbers.durations.percentile(0.99) }

  /// Rows made from the totals, for when no breakdown is available.
  func rows(of source: CallSource) -> [CallBreakdown.Row] {
    guard let fault else { return [] }
    // Each total includes the one before it, so the difference between two neighbours belongs to one period: the latest
    // seconds, the rest of the minute, or the rest of the 15 minutes.
    let totals = [CallNumbers(), latest, minute, CallNumbers(requests: requests, failures: failures)]
    let periods: [Int] = [0, CallSeriesSteps.minute, CallBreakdown.Row.minute]
    return zip(periods, zip(totals, totals.dropFirst())).flatMap { period, neighbours in
      let (part, whole) = neighbours
      let rest = CallNumbers(
        requests: whole.requests - min(whole.requests, part.requests),
        failures: whole.failures - min(whole.failures, part.failures))
      return rest.results(failingBy: fault, isOpaque: minute.durations.total == 0).map { result, durations in
        var row = CallBreakdown.Row(source: source, result: result)
        row.periods[period] = durations
        return row
      }
    }
  }
}

public enum HealthLevel: Int, Sendable, Comparable, Codable {
  case usual, atRisk, failing
  public static func < (a: HealthLevel, b: HealthLevel) -> Bool { a.rawValue < b.rawValue }
}

/// The thresholds above which something is reported as a problem.
enum HealthRules {
  /// With fewer requests than this, a failure rate is not meaningful.
  static let requestsMin: UInt64 = 20
  static let failuresMin: UInt64 = 3
  static let failedShareMin = 0.02
  /// The fraction of calls from which an outcome counts as typical rather than exceptional.
  static let majority: Double = 0.5
  /// The smallest significant drop in successful calls. Smaller drops are normal variation in traffic.
  static let lostShareMin: Double = 0.2
  /// A drop in successful calls is an error once this fraction of the responses is 3xx or 4xx.
  static let rejectedShareMax: Double = 0.4
  /// A TCP connection that is unanswered for longer probably idles after a message that needs no answer.
  static let idleConnectionMilliseconds: Double = 300_000
  /// The latency that a busy host may add, and that a short baseline may not include.
  static let busyHostMilliseconds: Double = 250
  /// Latencies below this are too short to notice.
  static let quickMilliseconds: Double = 100
  /// How long refusals are reported after the last one.
  static let refusalMilliseconds: UInt64 = 40_000
  /// A change takes a moment to reach all nodes, and their clocks differ a little.
  static let changeMarginMilliseconds: UInt64 = 2000
}

/// Calls of the whole mesh.
public struct MeshCalls: Sendable {
  private(set) var reports: [(recent: RecentCalls, names: [ServiceCall?], milliseconds: UInt64)] = []

  public init() {}

  /// Adds the calls that one node has reported.
  ///
  /// - Parameters:
  ///   - names: the node's table of names, indexed by each call's `place`.
  ///   - milliseconds: the current time, since 1970.
  public mutating func add(_ recent: RecentCalls, _ names: [ServiceCall?], at milliseconds: UInt64) {
    reports.append((recent, names, milliseconds))
  }
}
