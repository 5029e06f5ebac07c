import HTTP2
import HTTPCodec
import Primitives

/// Conversions between gRPC status codes and HTTP.
enum GRPCStatus {
  static let deadlineExceeded: UInt8 = 4

  /// The status that outlier detection sees of a response. A failed gRPC call has the HTTP status 200.
  static func http(_ status: UInt16, grpcStatus: UInt8?) -> Int { status == 200 ? grpcStatus.map(http) ?? 200 : Int(status) }

  /// Maps a gRPC status to the HTTP status used for outlier detection (Envoy, "grpc_to_http").
  static func http(_ status: UInt8) -> Int {
    switch status {
    case 0: 200
    case 1: 499
    case 3, 9, 11: 400
    case 4: 504
    case 5: 404
    case 6, 10: 409
    case 7: 403
    case 8: 429
    case 12: 501
    case 14: 503
    case 16: 401
    default: 500
    }
  }

  /// The status that a server means by resetting a call before its response (gRPC over HTTP/2, "Errors"). Nil for the other
  /// codes, which become UNAVAILABLE as in Envoy.
  static func meant(byReset code: HTTP2Code, isPastDeadline: Bool) -> UInt8? {
    switch code {
    case .cancel: isPastDeadline ? deadlineExceeded : 1
    case .inadequateSecurity: 7
    case .enhanceYourCalm: 8
    default: nil
    }
  }

  /// The status in a head of a trailers-only answer, or in trailers.
  static func read(_ headers: HeaderBlock) -> UInt8? {
    guard let value = headers.value(.grpcStatus) else { return nil }
    return parseDecimal(headers.copy(value), max: 255).map { UInt8(clamping: $0) }
  }
}
