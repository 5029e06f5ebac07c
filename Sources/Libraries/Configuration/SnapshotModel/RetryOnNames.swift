import Primitives

/// The condition names in `retryOn` (Istio, VirtualService).
package enum RetryOnNames {
  private static let conditions: [(name: String, condition: RetryConditions)] = [
    ("5xx", .serverError), ("gateway-error", .gatewayError), ("reset", .reset),
    ("reset-before-request", .resetBeforeRequest), ("connect-failure", .connectFailure),
    ("envoy-ratelimited", .rateLimited), ("retriable-4xx", .retriable4xx), ("refused-stream", .refusedStream),
    ("retriable-status-codes", .retriableStatusCodes), ("retriable-headers", .retriableHeaders),
    ("http3-post-connect-failure", []), ("cancelled", .grpcCancelled), ("deadline-exceeded", .grpcDeadlineExceeded),
    ("internal", .grpcInternal), ("resource-exhausted", .grpcResourceExhausted), ("unavailable", .grpcUnavailable),
  ]

  package static var names: [String] { conditions.map(\.name) }

  package static func words(for wanted: RetryConditions) -> [String] {
    conditions.filter { !$0.condition.isDisjoint(with: wanted) }.map(\.name)
  }

  /// Conditions and status codes of a comma-separated list; words that are neither are returned as unknown.
  package static func parse(_ text: String) -> (conditions: RetryConditions, statusCodes: [UInt16], unknown: [String]) {
    var result: RetryConditions = []
    var codes: Set<UInt16> = []
    var unknown: [String] = []
    for part in text.split(separator: ",", omittingEmptySubsequences: true) {
      let word = String(part.filter { $0 != " " && $0 != "\t" })
      if word.isEmpty { continue }
      if let known = conditions.first(where: { $0.name == word }) {
        result.formUnion(known.condition)
      } else if let code = parseDecimal(word.utf8, max: 599), code >= 100 {
        codes.insert(UInt16(code))
        result.insert(.retriableStatusCodes)
      } else {
        unknown.append(word)
      }
    }
    return (result, codes.sorted(), unknown)
  }
}

extension RetryConditions {
  /// Parses the comma-separated conditions of a request header, ignoring unknown ones (Envoy, `x-envoy-retry-on`).
  public init(words text: String) { self = RetryOnNames.parse(text).conditions }

  /// The conditions on gRPC status codes (Envoy, `x-envoy-retry-grpc-on`).
  public static let grpc: RetryConditions = [
    .grpcCancelled, .grpcDeadlineExceeded, .grpcInternal, .grpcResourceExhausted, .grpcUnavailable,
  ]
}
