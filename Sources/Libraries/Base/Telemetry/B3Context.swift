import Primitives

/// The ids and the decision in a request's B3 headers (openzipkin/b3-propagation). Either may come without the other.
public struct B3Context: Hashable, Sendable {
  /// The sampling decision. `debug` implies `accept`, and is propagated to later hops.
  public enum Decision: Sendable { case deny, accept, debug }

  /// The sampling decision, or nil if it is left to the receiver.
  public let decision: Decision?
  private let ids: TraceContext?

  /// Reads `b3`, and the `x-b3-…` headers where that is absent or malformed.
  ///
  /// - Parameter header: returns the value for a lower-case name.
  public init(header: (String) -> [UInt8]?) {
    if let single = header("b3").flatMap(Self.init(single:)) {
      ids = single.ids
      decision = single.decision
      return
    }
    ids = Self.ids(trace: (header("x-b3-traceid") ?? [])[...], span: (header("x-b3-spanid") ?? [])[...])
    // Tracers that predate the specification send `true` or `false` instead of digits.
    decision =
      switch String(decoding: header("x-b3-sampled") ?? [], as: UTF8.self).lowercased() {
      case _ where header("x-b3-flags")?.elementsEqual("1".utf8) == true: .debug
      case "1", "true": .accept
      case "0", "false": .deny
      default: nil
      }
  }

  /// `TRACE-SPAN[-DECISION[-PARENT]]`, `TRACE-SPAN-PARENT` or `DECISION`.
  private init?(single text: [UInt8]) {
    var parts = text.split(separator: UInt8(ascii: "-"), maxSplits: 4, omittingEmptySubsequences: false)[...]
    ids = parts.count > 1 ? Self.ids(trace: parts.removeFirst(), span: parts.removeFirst()) : nil
    let isOnlyDecision = text.count == 1 && parts.count == 1
    guard ids != nil || isOnlyDecision else { return nil }
    if parts.last?.count == 16, parts.last.flatMap(ASCII.hexNumber) != nil { parts.removeLast() }
    guard parts.count <= 1 else { return nil }
    switch parts.first.map({ String(decoding: $0, as: UTF8.self) }) {
    case nil: decision = nil
    case "0": decision = .deny
    case "1": decision = .accept
    case "d": decision = .debug
    default: return nil
    }
  }

  /// The caller's span; nil when an id is missing or malformed.
  public func parent(isSampled: Bool) -> TraceContext? { isSampled ? ids : ids?.unsampled }

  private static func ids(trace: ArraySlice<UInt8>, span: ArraySlice<UInt8>) -> TraceContext? {
    guard trace.count == 16 || trace.count == 32, span.count == 16, let high = ASCII.hexNumber(trace.dropLast(16)),
      let low = ASCII.hexNumber(trace.suffix(16)), high | low != 0, let span = ASCII.hexNumber(span), span != 0
    else { return nil }
    return TraceContext(traceIDHigh: high, traceIDLow: low, spanID: span, isSampled: true)
  }
}
