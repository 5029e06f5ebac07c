/// The settings of a workload's global `ratelimit` filter.
public struct RateLimitFilter: Sendable, Hashable {
  public var domain: String
  public var stage = 0
  /// The timeout for one rate limit decision (Envoy's default).
  public var timeout: Duration = .milliseconds(20)
  /// Whether to fail closed, rejecting requests when no rate limit decision is available.
  public var deniesOnFailure = false
  public var status: UInt16 = 429
  public var failureStatus: UInt16 = 500
  /// Headers added to rate-limited responses.
  public var responseHeaders: [HeaderOperations.Field] = []
  /// Adds `x-ratelimit-limit`, `-remaining` and `-reset` to answers.
  public var addsRateLimitHeaders = false
  /// Adds `x-envoy-ratelimited` to refusals.
  public var marksRefusals = true
  /// gRPC callers get RESOURCE_EXHAUSTED, not UNAVAILABLE.
  public var refusesAsExhausted = false

  public init(domain: String) { self.domain = domain }
}
