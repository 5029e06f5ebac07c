import Primitives

/// The classes of responses that releases and trials compare between the new side and its baseline.
public enum AnswerClass: Sendable {
  case success
  /// 3xx, but for 304, which only says that the client has the page already.
  case redirect
  /// 4xx, and gRPC's statuses for the caller's errors.
  case rejection
  case failure

  /// - Parameter isFailed: releases and trials differ in the refusals that they count as failures.
  public init(status: UInt16, grpcStatus: UInt8?, isFailed: Bool) {
    self =
      isFailed
      ? .failure : status >= 400 || grpcStatus ?? 0 != 0 ? .rejection : status >= 300 && status != 304 ? .redirect : .success
  }

  public init(ofAttempt status: UInt16, grpcStatus: UInt8? = nil, flags: ResponseFlags = []) {
    let isFailed = CallOutcome.failsRelease(status: status, grpcStatus: grpcStatus, flags: flags)
    self.init(status: status, grpcStatus: grpcStatus, isFailed: isFailed)
  }
}
