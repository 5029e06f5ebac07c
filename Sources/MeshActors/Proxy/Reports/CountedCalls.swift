import Inspection
import Primitives
import Telemetry

/// Calls with the same source and result, as counted by a proxy thread, an Envoy or a replaced process.
public struct CountedCalls: Sendable {
  var source: CallSource
  var protection: ServiceCall.Protection = .unknown
  var isTLS: Bool = false
  /// The workload that has received the calls, as `namespace/name`; nil on the side of the caller.
  var receiver: String?
  /// Whether no node in this site counts these calls on the caller's side.
  var isAnonymous: Bool = false
  /// Nil unless a proxy thread of this process counted the calls.
  var labels: FlowLabels?
  var result: CallResult
  /// TCP connections are counted in the first bucket.
  var durations: DurationCounts
  var microseconds: UInt64
  /// The milliseconds since the earliest of the calls began.
  var age: UInt64 = 0

  var count: UInt64 { durations.total }

  var call: ServiceCall {
    var call = ServiceCall(source.caller, to: source.called, version: source.version, protection: protection)
    if isTLS { call.isTLS = true }
    return call
  }

  /// The counts to add to the service graph's totals; nil for results that the totals exclude.
  ///
  /// - Parameter isLeavingUsual: whether these callers have always abandoned some calls. An abandoned call is then no failure.
  func numbers(isLeavingUsual: Bool = false) -> CallNumbers? {
    switch result.kind {
    case .retriedAttempt, .waiting, .handshake, .roundTrip: return nil
    case .connectionUsed: return CallNumbers()
    case .connectionOpened: return CallNumbers(requests: count)
    case .connectionEnded: return CallNumbers(failures: result.outcome.failure == nil ? 0 : count)
    case .request:
      let hasFailed = result.outcome == .abandoned ? !isLeavingUsual && result.status == 0 : result.outcome.failure != nil
      return CallNumbers(requests: count, failures: hasFailed ? count : 0, microseconds: microseconds, durations: durations)
    }
  }
}

extension CountedCalls {
  /// Creates counts for calls of which only the caller and callee are known.
  init(_ sent: ServiceCall?, receiver: String?, _ result: CallResult, _ durations: DurationCounts, microseconds: UInt64) {
    self.init(
      source: CallSource(sent ?? ServiceCall(.unknown, to: .nowhere), isReceived: sent == nil),
      protection: sent?.protection ?? .unknown, isTLS: sent?.isTLS ?? false, receiver: receiver, result: result,
      durations: durations, microseconds: microseconds)
  }
}
