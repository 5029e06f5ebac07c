import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Per-request overrides of the route, which callers in the mesh send as headers (Envoy, "Router", HTTP headers). Gateways strip
/// these headers unread.
struct RequestOverrides {
  var conditions: RetryConditions = []
  /// Sorted.
  var statusCodes: [UInt16] = []
  /// The headers that make a response worth another attempt.
  var headerNames: [HeaderName] = []
  var attempts: Int?
  /// The request timeout. Zero means no timeout.
  var timeout: Duration?
  var perTryTimeout: Duration?

  /// Adds the caller's retry conditions to the route's policy. As in Envoy, the default is one retry.
  func adding(to routePolicy: RetryPolicy?) -> RetryPolicy? {
    guard routePolicy != nil || !conditions.isEmpty else { return nil }
    var policy = routePolicy ?? RetryPolicy(attempts: 1, conditions: [])
    policy.conditions.formUnion(conditions)
    policy.implied.subtract(conditions)
    if !statusCodes.isEmpty { policy.statusCodes = Array(Set(policy.statusCodes + statusCodes)).sorted() }
    if let attempts { policy.attempts = attempts }
    return policy
  }
}

extension RequestOverrides {
  /// Takes the caller's overrides out of a request, as they are for this proxy alone. Nil where the caller may set none.
  static func take(from headers: inout HeaderBlock, of caller: DownstreamConnectionInfo, isWorkload: Bool) -> RequestOverrides?
  {
    defer { headers.remove(Names.overrides) }
    guard caller.isInside(forwardedFor: headers, isWorkload: isWorkload) else { return nil }
    let fields = OverrideFields(headers: headers)
    var overrides = RequestOverrides()
    let httpConditions = fields.conditions(.retryOn).subtracting(.grpc)
    let grpcConditions = fields.conditions(.retryGRPCOn).intersection(.grpc)
    overrides.conditions = httpConditions.union(grpcConditions)
    overrides.statusCodes = fields.list(.retriableStatusCodes).compactMap { parseDecimal($0, max: 599).map { UInt16($0) } }
      .sorted()
    overrides.headerNames = fields.list(.retriableHeaderNames).compactMap { HeaderName(bytes: $0) }
    overrides.attempts = fields.number(.maxRetries, max: TrafficLimits.callerRetriesMax).map { Int($0) }
    overrides.timeout = fields.milliseconds(.upstreamTimeout)
    overrides.perTryTimeout = fields.milliseconds(.upstreamPerTryTimeout)
    return overrides
  }
}

/// Parses the values of the override headers.
private struct OverrideFields {
  let headers: HeaderBlock

  func conditions(_ field: KnownHeader) -> RetryConditions {
    RetryConditions(words: String(decoding: Array(list(field).joined(separator: [ASCII.comma])), as: UTF8.self))
  }

  /// Splits a comma-separated header into its trimmed elements.
  func list(_ field: KnownHeader) -> [[UInt8]] {
    guard let value = headers.value(field) else { return [] }
    return headers.copy(value).split(separator: ASCII.comma, maxSplits: TrafficLimits.callerListMax).prefix(
      TrafficLimits.callerListMax
    ).map { $0.filter { $0 != ASCII.space && $0 != ASCII.tab } }
  }

  func number(_ field: KnownHeader, max: UInt64) -> UInt64? {
    headers.value(field).flatMap { parseDecimal(headers.copy($0), max: .max) }.map { min($0, max) }
  }

  func milliseconds(_ field: KnownHeader) -> Duration? {
    number(field, max: TrafficLimits.callerTimeoutMillisecondsMax).map { .milliseconds(Int64($0)) }
  }
}

extension DownstreamConnectionInfo {
  /// Whether the request comes from a workload or a private address. Headers forwarded on behalf of an external client are not trusted
  /// (Envoy, "internal requests").
  fileprivate func isInside(forwardedFor headers: HeaderBlock, isWorkload: Bool) -> Bool {
    guard let value = headers.value(.forwardedFor) else { return isWorkload || address.ip?.isPrivateOrLoopback ?? true }
    return IPAddress(headers.text(value))?.isPrivateOrLoopback ?? false
  }
}

extension IPAddress {
  /// Whether the address is private (RFC 1918, RFC 4193) or loopback.
  fileprivate var isPrivateOrLoopback: Bool {
    if isLoopback { return true }
    let bytes = unmapped.bytes
    guard bytes.count == 4 else { return bytes.first.map { $0 & 0xFE == 0xFC } ?? false }
    return bytes[0] == 10 || (bytes[0] == 172 && bytes[1] & 0xF0 == 16) || (bytes[0] == 192 && bytes[1] == 168)
  }
}
