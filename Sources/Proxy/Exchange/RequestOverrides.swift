import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Settings of a caller inside the mesh for one request, which override its route (Envoy, "Router", HTTP headers): gateways
/// take such fields away unread.
struct RequestOverrides {
  var conditions: RetryConditions = []
  /// Sorted.
  var statusCodes: [UInt16] = []
  /// Of responses that are worth another try.
  var headerNames: [HeaderName] = []
  var attempts: Int?
  /// Zero: without limit.
  var timeout: Duration?
  var perTryTimeout: Duration?

  /// Conditions come on top of those of the route; Envoy tries once more where no number is written.
  func adding(to written: RetryPolicy?) -> RetryPolicy? {
    guard written != nil || !conditions.isEmpty else { return nil }
    var policy = written ?? RetryPolicy(attempts: 1, conditions: [])
    policy.conditions.formUnion(conditions)
    if !statusCodes.isEmpty { policy.statusCodes = Array(Set(policy.statusCodes + statusCodes)).sorted() }
    if let attempts { policy.attempts = attempts }
    return policy
  }
}

extension Exchange {
  /// Takes the caller's overrides out of the request: they are for this proxy alone.
  func readOverrides() {
    guard !isGateway, head.headers.mayContain(anyOf: Names.overrides) else { return }
    if caller.isInside(forwardedFor: head.headers) {
      var overrides = RequestOverrides()
      overrides.conditions = conditions(.retryOn).subtracting(.grpc).union(conditions(.retryGRPCOn).intersection(.grpc))
      overrides.statusCodes = list(.retriableStatusCodes).compactMap { parseDecimal($0, max: 599).map { UInt16($0) } }.sorted()
      overrides.headerNames = list(.retriableHeaderNames).compactMap { HeaderName(bytes: $0) }
      overrides.attempts = number(.maxRetries, max: TrafficLimits.callerRetriesMax).map { Int($0) }
      overrides.timeout = milliseconds(.upstreamTimeout)
      overrides.perTryTimeout = milliseconds(.upstreamPerTryTimeout)
      routing.overrides = overrides
    }
    head.headers.remove(Names.overrides)
  }

  private func conditions(_ field: KnownHeader) -> RetryConditions {
    RetryConditions(words: String(decoding: Array(list(field).joined(separator: [0x2C])), as: UTF8.self))
  }

  /// The members of a comma-separated field, without blanks.
  private func list(_ field: KnownHeader) -> [[UInt8]] {
    guard let value = head.headers.value(field) else { return [] }
    return head.headers.copy(value).split(separator: 0x2C, maxSplits: TrafficLimits.callerListMax).prefix(
      TrafficLimits.callerListMax
    ).map { $0.filter { $0 != 0x20 && $0 != 0x09 } }
  }

  private func number(_ field: KnownHeader, max: UInt64) -> UInt64? {
    head.headers.value(field).flatMap { parseDecimal(head.headers.copy($0), max: .max) }.map { min($0, max) }
  }

  private func milliseconds(_ field: KnownHeader) -> Duration? {
    number(field, max: TrafficLimits.callerTimeoutMillisecondsMax).map { .milliseconds(Int64($0)) }
  }
}

extension DownstreamConnectionInfo {
  /// Whether it is the first and only one to have sent the request, and within the site: what others say for somebody from
  /// outside is not believed (Envoy, "internal requests").
  func isInside(forwardedFor headers: HeaderBlock) -> Bool {
    guard let value = headers.value(.forwardedFor) else { return address.ip?.isOfSite ?? true }
    return IPAddress(headers.text(value))?.isOfSite ?? false
  }
}

extension IPAddress {
  /// RFC 1918, RFC 4193, or this very host.
  fileprivate var isOfSite: Bool {
    if isLoopback { return true }
    let bytes = unmapped.bytes
    guard bytes.count == 4 else { return bytes.first.map { $0 & 0xFE == 0xFC } ?? false }
    return bytes[0] == 10 || bytes[0] == 172 && bytes[1] & 0xF0 == 16 || bytes[0] == 192 && bytes[1] == 168
  }
}
