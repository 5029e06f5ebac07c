import Primitives

/// The trace a call belongs to (W3C Trace Context: trace-id of 16 bytes, parent-id of 8).
package struct CallTrace: Hashable, Sendable {
  package var traceHigh: UInt64
  package var traceLow: UInt64
  package var span: UInt64

  package init(traceHigh: UInt64, traceLow: UInt64, span: UInt64) {
    self.traceHigh = traceHigh
    self.traceLow = traceLow
    self.span = span
  }

  /// A trace that begins here.
  package static func begun() -> CallTrace {
    CallTrace(traceHigh: .random(in: 1...(.max)), traceLow: .random(in: .min ... .max), span: .random(in: 1...(.max)))
  }

  /// As W3C writes it: version 00, sampled.
  package var traceparent: String { "00-\(Self.hex(traceHigh))\(Self.hex(traceLow))-\(Self.hex(span))-01" }

  private static func hex(_ number: UInt64) -> String { String(number, radix: 16).rightAligned(to: 16, with: "0") }
}

/// A call with a trace that was served here.
package struct TracedCall: Sendable {
  package let actor: String
  package let caller: NodeName
  package let trace: CallTrace
  /// The time from the call's arrival to its reply.
  package let duration: Duration
  /// Whether the reply is an error.
  package let failed: Bool
}

/// The context of a remote call, as task-local values on both sides.
public enum RemoteCall {
  @TaskLocal static var inbound: Context?
  @TaskLocal static var timeout: Duration?
  /// The trace that calls of this task belong to. At the callee it is the caller's.
  @TaskLocal package static var trace: CallTrace?

  struct Context: Sendable {
    var peer: LinkPeer
    var deadline: ContinuousClock.Instant
  }

  /// The node whose call is being served, as its certificate proves it; nil for calls from this process.
  public static var caller: NodeName? { peer?.node }

  /// The node whose call is being served, together with its link.
  package static var peer: LinkPeer? { inbound.flatMap { Loopback.carries($0.peer.link) ? nil : $0.peer } }

  /// When the caller stops waiting for the call being served; nil for calls from this process.
  package static var deadline: ContinuousClock.Instant? { inbound?.deadline }

  /// Runs `body` with a different timeout for its remote calls.
  nonisolated(nonsending) public static func with<Value>(
    timeout: Duration, _ body: nonisolated(nonsending) () async throws -> Value
  ) async rethrows -> Value {
    try await $timeout.withValue(timeout, operation: body)
  }

  /// The deadline of a call made now.
  ///
  /// The deadline of the call being served is deliberately ignored, because any background task that the function starts would
  /// inherit it. Nested calls still end in time: when the caller stops waiting, the function is cancelled together with the
  /// calls that it awaits.
  package static func outboundDeadline(now: ContinuousClock.Instant) -> ContinuousClock.Instant {
    now.advanced(by: max(.zero, min(timeout ?? CallLimits.timeoutDefault, CallLimits.timeoutMax)))
  }
}
