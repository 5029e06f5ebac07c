import Inspection
import Primitives
import Telemetry

/// Calls with one source and one result, as a worker, an Envoy or a replaced process has counted them.
public struct CountedCalls: Sendable {
  var source: CallSource
  var protection: ServiceCall.Protection = .unknown
  var isTLS: Bool = false
  /// The workload that has received the calls, as `namespace/name`; nil on the side of the caller.
  var receiver: String?
  /// No node of this site counts the caller's side.
  var isAnonymous: Bool = false
  /// Nil unless a worker of this process has counted them.
  var labels: FlowLabels?
  var result: CallResult
  /// Connections lie in the first bucket.
  var durations: DurationCounts
  var microseconds: UInt64
  /// The milliseconds since the earliest of them began.
  var age: UInt64 = 0

  var count: UInt64 { durations.total }

  var call: ServiceCall {
    var call = ServiceCall(source.caller, to: source.called, version: source.version, protection: protection)
    if isTLS { call.isTLS = true }
    return call
  }

  /// What the sums of the graph gain; nil for results that are not among them.
  ///
  /// - Parameter isLeavingUsual: the callers have always given up on some calls.
  func numbers(isLeavingUsual: Bool = false) -> CallNumbers? {
    switch result.kind {
    case .retriedAttempt, .waiting, .handshake: return nil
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
  /// Calls of which only the parties are known.
  init(_ sent: ServiceCall?, receiver: String?, _ result: CallResult, _ durations: DurationCounts, microseconds: UInt64) {
    self.init(
      source: CallSource(sent ?? ServiceCall(.unknown, to: .nowhere), isReceived: sent == nil),
      protection: sent?.protection ?? .unknown, isTLS: sent?.isTLS ?? false, receiver: receiver, result: result,
      durations: durations, microseconds: microseconds)
  }
}
