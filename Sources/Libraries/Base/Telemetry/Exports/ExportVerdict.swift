import Primitives
import Protobuf

/// The outcome of exporting a batch, derived from the collector's response (OpenTelemetry, "OTLP Specification").
public enum ExportVerdict: Hashable, Sendable {
  /// The batch was accepted except for `rejected` items, which are not retried.
  case taken(rejected: Int)
  /// To be tried again, no sooner than the receiver asks for.
  case later(after: Duration?)
  /// The batch was rejected permanently.
  case refused

  /// - Parameter retryAfter: the `Retry-After` header. Only a number of seconds is used, and a date is ignored.
  public init(httpStatus status: Int, retryAfter: [UInt8]?, body: [UInt8]) {
    switch status {
    case 200..<300: self = .taken(rejected: Self.rejected(body))
    case 429, 502, 503, 504: self = .later(after: retryAfter.flatMap { parseDecimal($0, max: 3600) }.map { .seconds($0) })
    default: self = .refused
    }
  }

  /// - Parameter details: the trailer `grpc-status-details-bin`.
  public init(grpcStatus status: UInt8, details: [UInt8]?, message: [UInt8]) {
    let retryInfo = details.flatMap(Self.retryInfo)
    switch status {
    case 0: self = .taken(rejected: Self.rejected(message))
    // Cancelled, deadline exceeded, aborted, out of range, unavailable, data loss.
    case 1, 4, 10, 11, 14, 15: self = .later(after: retryInfo?.delay)
    // Retry RESOURCE_EXHAUSTED only if the receiver signals that it will recover.
    case 8: if let retryInfo { self = .later(after: retryInfo.delay) } else { self = .refused }
    default: self = .refused
    }
  }

  /// Reads the number of rejected items from the response's `partial_success` field.
  private static func rejected(_ message: [UInt8]) -> Int {
    var answer = ProtobufReader(message[...])
    while let field = try? answer.next() {
      guard field.number == 1 else { continue }
      var partial = field.message
      while let part = try? partial.next() { if part.number == 1 { return Int(clamping: part.unsigned ?? 0) } }
    }
    return 0
  }

  /// A `google.rpc.RetryInfo`, with which a receiver asks for another attempt.
  private struct RetryInfo {
    let delay: Duration?
  }

  /// Finds the `RetryInfo` in a base64 `google.rpc.Status`. Field 3 lists the details, each with a type (1) and a value (2).
  private static func retryInfo(_ details: [UInt8]) -> RetryInfo? {
    // Some servers omit the base64 padding.
    let padded = details + Array(repeating: ASCII.equals, count: (4 - details.count % 4) % 4)
    guard let bytes = Base64.decode(padded.span) else { return nil }
    var status = ProtobufReader(bytes[...])
    while let detail = try? status.next() {
      guard detail.number == 3 else { continue }
      var any = detail.message
      var isRetryInfo = false
      while let part = try? any.next() {
        if part.number == 1 {
          isRetryInfo = part.bytes?.elementsEqual("type.googleapis.com/google.rpc.RetryInfo".utf8) ?? false
        }
        if part.number == 2, isRetryInfo { return RetryInfo(delay: duration(part.message)) }
      }
      if isRetryInfo { return RetryInfo(delay: nil) }
    }
    return nil
  }

  private static func duration(_ info: ProtobufReader) -> Duration? {
    var info = info
    guard let delay = try? info.next(), delay.number == 1 else { return nil }
    var parts = delay.message
    var sum = Duration.zero
    while let part = try? parts.next() {
      let value = Int64(part.unsigned.map { min($0, 1_000_000_000) } ?? 0)
      if part.number == 1 { sum += .seconds(value) } else if part.number == 2 { sum += .nanoseconds(value) }
    }
    return min(sum, longestDelay)
  }

  /// Caps the retry delay that a receiver can request, so that it cannot stop exports for ever.
  private static let longestDelay: Duration = .seconds(3600)
}
