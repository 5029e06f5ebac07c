/// How the `ratelimit` filter of a workload is set, and who keeps its limits.
public struct RateLimitFilter: Sendable, Hashable {
  public var domain: String
  public var stage = 0
  /// Of one answer by whoever keeps the limits (Envoy's default).
  public var timeout: Duration = .milliseconds(20)
  /// Requests are refused, not let through, while nobody can say how many there were.
  public var deniesOnFailure = false
  public var status: UInt16 = 429
  public var failureStatus: UInt16 = 500
  /// On refusals.
  public var responseHeaders: [HeaderOperations.Field] = []
  /// Adds `x-ratelimit-limit`, `-remaining` and `-reset` to answers.
  public var addsStanding = false
  /// Adds `x-envoy-ratelimited` to refusals.
  public var marksRefusals = true
  /// gRPC callers get RESOURCE_EXHAUSTED, not UNAVAILABLE.
  public var refusesAsExhausted = false

  public init(domain: String) { self.domain = domain }
}
