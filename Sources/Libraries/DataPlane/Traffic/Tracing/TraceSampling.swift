import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry

/// What a request's headers say of the trace that it belongs to, and whether it is sampled.
public struct TraceStart: Hashable, Sendable {
  /// The span that the request comes from; nil: it begins a trace.
  public var parent: TraceContext?
  public var isSampled: Bool
  /// nil if an earlier hop has made the sampling decision.
  public var reason: TraceReason?
}

/// Decides which requests are traced: it follows an earlier hop's decision, or else samples a percentage (Envoy).
public struct TraceSampling: Hashable, Sendable {
  /// The denominator of the sampling rate, as in Envoy.
  private static let all: UInt64 = 10_000
  private let share: UInt64
  private let decidesByRequestID: Bool
  private let propagation: TracingPolicy.Propagation
  private let deciding = KnownHeaders([.traceparent, .b3, .b3TraceID, .b3Sampled, .b3Flags, .clientTraceID, .forceTrace])

  public init(_ policy: TracingPolicy) {
    // Without a receiver there is nobody to sample for.
    let percentage = policy.receiver == nil ? 0 : min(100, max(0, policy.samplingPercentage))
    share = UInt64((percentage * 100).rounded())
    decidesByRequestID = policy.decidesByRequestID
    propagation = policy.propagation
  }

  /// - Parameter ownID: the request's id if this proxy has just generated it, so that it need not be parsed from the headers.
  public func start(_ headers: HeaderBlock, ownID: RequestID? = nil, random: inout SeededGenerator) -> TraceStart {
    guard let ownID, !headers.mayContain(anyOf: deciding) else { return read(headers, &random) }
    let isSampled = (decidesByRequestID ? ownID.leadingDigits % Self.all : random.below(Self.all)) < share
    return TraceStart(isSampled: isSampled, reason: isSampled ? .sampled : .notTraced)
  }

  /// Begins a trace of which this proxy sends no span.
  @inline(never) public func writeRoot(isSampled: Bool, to headers: inout HeaderBlock, random: inout SeededGenerator) {
    TraceContext(using: &random, isSampled: isSampled).write(to: &headers, propagation)
  }

  /// Follows an earlier hop's decision if there is one. `traceparent` wins over B3's headers, unless only B3 is propagated.
  @inline(never) private func read(_ headers: HeaderBlock, _ random: inout SeededGenerator) -> TraceStart {
    if propagation != .b3, let told = Self.w3c(headers) { return told }
    let b3 = headers.mayContain(anyOf: B3Context.names) ? B3Context(headers) : nil
    if let decision = b3?.decision {
      return TraceStart(parent: b3?.parent(isSampled: decision != .deny), isSampled: decision != .deny)
    }
    if propagation == .b3, let told = Self.w3c(headers) { return told }
    let reason = decide(headers, &random)
    let isSampled = reason != .notTraced
    return TraceStart(parent: b3?.parent(isSampled: isSampled), isSampled: isSampled, reason: reason)
  }

  /// Decides for a request whose trace headers carry no decision: by a mark in its ID, by a header that forces
  /// a trace, or by the rate.
  private func decide(_ headers: HeaderBlock, _ random: inout SeededGenerator) -> TraceReason {
    let id = headers.value(.requestID)
    var told: TraceReason?
    if let id { told = RequestID.reason(in: headers.bytes.span.extracting(id)) }
    if decidesByRequestID, let told, told != .notTraced { return told }
    if headers.contains(.clientTraceID) { return .forcedByClient }
    if headers.contains(.forceTrace) { return .forcedByServer }
    if share == 0 { return .notTraced }
    if share == Self.all { return .sampled }
    // Sample by the request ID's digits, so that all proxies decide alike even if an application propagates nothing else.
    var drawn: UInt64?
    if decidesByRequestID, let id, told != nil {
      drawn = headers.bytes[id].prefix(8).reduce(0) { $0 << 4 | UInt64(ASCII.hexValue($1) ?? 0) } % Self.all
    }
    let draw = drawn ?? random.below(Self.all)
    return draw < share ? .sampled : .notTraced
  }

  private static func w3c(_ headers: HeaderBlock) -> TraceStart? {
    guard let value = headers.value(.traceparent),
      let context = TraceContext(traceparent: headers.bytes.span.extracting(value))
    else { return nil }
    return TraceStart(parent: context, isSampled: context.isSampled)
  }
}

extension B3Context {
  fileprivate static let names = KnownHeaders([.b3, .b3TraceID, .b3SpanID, .b3ParentSpanID, .b3Sampled, .b3Flags])
  private static let known = Dictionary(
    uniqueKeysWithValues: [KnownHeader.b3, .b3TraceID, .b3SpanID, .b3Sampled, .b3Flags].map { ($0.name, $0) })

  public init(_ headers: HeaderBlock) {
    self.init { name in Self.known[name].flatMap { headers.value($0) }.map(headers.copy) }
  }
}

extension TraceContext {
  /// Writes the trace context headers. For an unsampled request, they carry only the decision not to sample.
  public func write(to headers: inout HeaderBlock, _ propagation: TracingPolicy.Propagation) {
    if propagation.contains(.w3c), let name = Names.traceparent {
      headers.generate(name, atMost: Self.traceparentBytes) { writeTraceparent(to: &$0) }
    }
    if propagation.contains(.b3) { writeB3(to: &headers) }
  }

  /// Writes the `x-b3-*` headers. A request that came with the single `b3` header keeps that too, as its application may propagate no other.
  private func writeB3(to headers: inout HeaderBlock) {
    func set(_ name: HeaderName?, atMost bytes: Int = 32, _ value: (inout ByteCursor) -> Void) {
      if let name { headers.generate(name, atMost: bytes, value) }
    }
    let single = headers.contains(.b3) ? Names.b3 : nil
    let isDebug = (single != nil || headers.contains(.b3Flags)) && B3Context(headers).decision == .debug
    headers.remove(B3Context.names)
    guard isSampled else {
      set(single) { $0.write(ASCII.zero) }
      return set(Names.b3Sampled) { $0.write(ASCII.zero) }
    }
    set(Names.b3TraceID) { writeB3TraceID(to: &$0) }
    set(Names.b3SpanID) { $0.write(hex: spanID) }
    if let parentSpanID { set(Names.b3ParentSpanID) { $0.write(hex: parentSpanID) } }
    set(Names.b3Sampled) { $0.write(UInt8(ascii: "1")) }
    if isDebug { set(Names.b3Flags) { $0.write(UInt8(ascii: "1")) } }
    set(single, atMost: 68) { out in
      writeB3TraceID(to: &out)
      out.write("-")
      out.write(hex: spanID)
      if isDebug { out.write("-d") } else { out.write("-1") }
      guard let parentSpanID else { return }
      out.write("-")
      out.write(hex: parentSpanID)
    }
  }

  /// A 64-bit trace ID keeps its short form, because the tracers that create such IDs compare them as text.
  private func writeB3TraceID(to out: inout ByteCursor) {
    if traceIDHigh != 0 { out.write(hex: traceIDHigh) }
    out.write(hex: traceIDLow)
  }

  private enum Names {
    static let traceparent = HeaderName(.traceparent)
    static let b3 = HeaderName(.b3)
    static let b3TraceID = HeaderName(.b3TraceID)
    static let b3SpanID = HeaderName(.b3SpanID)
    static let b3ParentSpanID = HeaderName(.b3ParentSpanID)
    static let b3Sampled = HeaderName(.b3Sampled)
    static let b3Flags = HeaderName(.b3Flags)
  }
}
