import Primitives

/// Whether a call has succeeded, and why not. `top`, the dashboard, `explain`, releases and trials all go by it.
public enum CallOutcome: Hashable, Sendable {
  /// Success, which includes client errors such as a 404 or a cancelled upload.
  case succeeded
  /// A policy, a limit or the application has not let the caller in, or nothing serves the method or route.
  case refused
  /// The caller left before any response.
  case abandoned
  case failed(CallCause)

  /// A caller that disconnects sooner probably cancelled on purpose. After this time it probably gave up waiting.
  public static let abandonedAfterMilliseconds: Double = 500
  /// A request that has waited this long is probably hung. The value is a bucket bound of the duration histogram.
  public static let unansweredAfterSeconds: Int = 10

  /// - Parameters:
  ///   - status: 0 where no response was sent.
  ///   - isOpaque: the call is a connection or a flow, and has no status.
  public init(status: UInt16, grpcStatus: UInt8? = nil, flags: ResponseFlags = [], isOpaque: Bool = false) {
    if isOpaque {
      self = flags.containsAny(of: Self.connectionFailures) ? .failed(Self.cause(in: flags) ?? .connect) : .succeeded
    } else if status >= 500 {
      self = .failed(Self.cause(in: flags) ?? .application)
    } else if status == 0 {
      self = Self.cause(in: flags).map { .failed($0) } ?? .abandoned
    } else if let grpcStatus, Self.serverErrors.contains(grpcStatus) {
      self = .failed(Self.cause(in: flags) ?? .application)
    } else if flags.containsAny(of: [.upstreamConnectionTermination, .upstreamRemoteReset, .upstreamProtocolError]) {
      // From here on the status shows no failure, but the response may have failed after its head was sent.
      self = .failed(.brokenOff)
    } else if flags.containsAny(of: [.localReset, .overloadManager]) {
      self = .failed(Self.cause(in: flags) ?? .endedByNode)
    } else if flags.containsAny(of: [.upstreamRequestTimeout, .streamIdleTimeout]), status != 408, status != 101 {
      // A 408 blames the client, and an upgraded connection (101) may rightly fall idle.
      self = .failed(.stalled)
    } else if status == 401 || status == 403 || status == 429 || flags.containsAny(of: [.noRouteFound, .rateLimited]) {
      self = .refused
    } else if let grpcStatus, Self.refusals.contains(grpcStatus) {
      self = .refused
    } else {
      self = .succeeded
    }
  }

  public var failure: CallCause? { if case .failed(let failure) = self { failure } else { nil } }

  /// gRPC's UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS.
  private static let serverErrors: Set<UInt8> = [2, 4, 13, 14, 15]
  /// gRPC's PERMISSION_DENIED, RESOURCE_EXHAUSTED, UNIMPLEMENTED and UNAUTHENTICATED.
  private static let refusals: Set<UInt8> = [7, 8, 12, 16]

  private static let connectionFailures: ResponseFlags = [
    .noHealthyUpstream, .upstreamConnectionFailure, .upstreamOverflow, .noRouteFound, .noClusterFound,
    .upstreamRetryLimitExceeded, .dnsResolutionFailed, .upstreamRemoteReset, .overloadManager,
  ]

  static func cause(in flags: ResponseFlags) -> CallCause? {
    flags.isEmpty ? nil : causes.first { flags.contains($0.flag) }?.failure
  }

  /// If several flags are set, the first one in this list gives the cause.
  private static let causes: [(flag: ResponseFlags, failure: CallCause)] = [
    (.faultInjected, .injected), (.noClusterFound, .missingDestination), (.noHealthyUpstream, .noEndpoint),
    (.upstreamOverflow, .overflow), (.upstreamRequestTimeout, .timeout), (.dnsResolutionFailed, .dns),
    (.upstreamConnectionFailure, .connect), (.upstreamConnectionTermination, .closed), (.upstreamRemoteReset, .reset),
    (.overloadManager, .overload), (.upstreamProtocolError, .invalidResponse), (.noRouteFound, .noRoute),
    (.localReset, .endedByNode),
  ]
}

extension ResponseFlags {
  /// Parses a comma-separated list of short flag names.
  public init(shortNames text: String) {
    let names = Set(text.split(separator: ",").map(String.init))
    var bits: UInt32 = 0
    for (bit, name) in Self.shortNames.enumerated() where names.contains("\(name)") { bits |= 1 << UInt32(bit) }
    self.init(rawValue: bits)
  }

  @inline(__always) fileprivate func containsAny(of other: ResponseFlags) -> Bool { !isDisjoint(with: other) }
}
