import Primitives

/// The response classes that `mesh-node top`, releases and configuration trials use to compare traffic.
public enum AnswerClass: Sendable {
  case success
  /// 3xx, but for 304, which only says that the client has the page already.
  case redirect
  /// 4xx, and gRPC's statuses for the caller's errors.
  case rejection
  case failure

  /// - Parameter isFailed: whether the call counts as a failure. The caller decides, since releases and trials count different refusals.
  public init(status: UInt16, grpcStatus: UInt8?, isFailed: Bool) {
    if isFailed {
      self = .failure
    } else if status >= 400 || (grpcStatus ?? 0) != 0 {
      self = .rejection
    } else if status >= 300 && status != 304 {
      self = .redirect
    } else {
      self = .success
    }
  }

  /// Classifies a request attempt for canary analysis. Cancelled calls count as failures, as they are the only sign of a hanging
  /// version. So do policy denials and missing methods, which must also prevent promotion.
  public init(ofAttempt status: UInt16, grpcStatus: UInt8? = nil, flags: ResponseFlags = []) {
    let isFailed =
      switch CallOutcome(status: status, grpcStatus: grpcStatus, flags: flags) {
      case .succeeded: false
      case .refused: status == 403 || grpcStatus == 7 || grpcStatus == 12
      case .abandoned, .failed: true
      }
    self.init(status: status, grpcStatus: grpcStatus, isFailed: isFailed)
  }
}
