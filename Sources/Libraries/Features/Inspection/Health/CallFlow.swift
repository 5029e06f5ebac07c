import Primitives
import Telemetry

/// The traffic along one edge of the service graph: the calls of all nodes, added up.
public struct CallFlow: Sendable {
  public private(set) var latest = CallNumbers()
  public private(set) var minute = CallNumbers()
  /// A second.
  private var latestRate = 0.0
  private var minuteRate = 0.0
  /// In 15 minutes.
  public private(set) var requests: UInt64 = 0
  public private(set) var failures: UInt64 = 0
  /// When it began to fail, in milliseconds since 1970, if it does.
  public private(set) var failingSince: UInt64?
  public private(set) var fault: CallFault?

  public init() {}

  /// - Parameter milliseconds: now, since 1970.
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
      return (now - min(now, steps)) * UInt64(CallSeriesSteps.seconds * 1000)
    }
  }

  public mutating func add(_ other: CallFlow) {
    latest.add(other.latest)
    minute.add(other.minute)
    latestRate += other.latestRate
    minuteRate += other.minuteRate
    requests &+= other.requests
    failures &+= other.failures
    if let since = other.failingSince, since < failingSince ?? .max { failingSince = since }
    // Keeps the fault of the call that fails most often.
    if let fault = other.fault, self.fault == nil || other.minute.failures > minute.failures / 2 { self.fault = fault }
  }

  // MARK: As shown

  /// A few seconds say enough of what is called often; of others the last minute does.
  var isBusy: Bool { latest.requests >= HealthRules.requestsMin || minute.requests >= HealthRules.requestsMin * 3 }
  public var numbers: CallNumbers { isBusy ? latest : minute }
  /// Requests a second.
  public var rate: Double { isBusy ? latestRate : minuteRate }
  /// In milliseconds; nil without requests.
  public var p50: Double? { numbers.durations.percentile(0.5) }
  public var p99: Double? { numbers.durations.percentile(0.99) }

  /// The sums in place of a breakdown that is missing.
  func rows(of source: CallSource) -> [CallBreakdown.Row] {
    guard let fault else { return [] }
    let sums = [CallNumbers(), latest, minute, CallNumbers(requests: requests, failures: failures)]
    return zip([0, CallSeriesSteps.minute, CallBreakdown.Row.minute], zip(sums, sums.dropFirst())).flatMap { period, sums in
      let (part, whole) = sums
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

/// From when on something is worth a word.
enum HealthRules {
  /// Fewer requests say nothing of a share.
  static let requestsMin: UInt64 = 20
  static let failuresMin: UInt64 = 3
  static let failedShareMin = 0.02
  /// From this share on, what happens to calls is the rule and no exception.
  static let majority: Double = 0.5
  /// What a busy host may add, which a short past has not seen.
  static let busyHostMilliseconds: Double = 250
  /// Nobody waits for less.
  static let quickMilliseconds: Double = 100
  /// Refusals are a problem for so long after the last one, which is known up to a step late.
  static let refusalMilliseconds: UInt64 = 40_000
}

/// Calls of the whole mesh.
public struct MeshCalls: Sendable {
  private(set) var reports: [(recent: RecentCalls, names: [ServiceCall?], milliseconds: UInt64)] = []

  public init() {}

  /// Adds what a node has told.
  ///
  /// - Parameters:
  ///   - names: by place, as it told them with these calls or before.
  ///   - milliseconds: now, since 1970.
  public mutating func add(_ recent: RecentCalls, _ names: [ServiceCall?], at milliseconds: UInt64) {
    reports.append((recent, names, milliseconds))
  }
}
