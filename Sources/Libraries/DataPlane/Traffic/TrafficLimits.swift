import Primitives

/// Limits on the cost of deciding one request, and on the state of balancing. Each value has its unit and its reason.
public enum TrafficLimits {
  /// The most retries that a caller may request by header.
  public static let callerRetriesMax: UInt64 = 100
  /// The most entries read from a caller's list of retriable statuses or header names.
  public static let callerListMax = 64
  /// Milliseconds of a time limit that a caller may set: a day.
  public static let callerTimeoutMillisecondsMax: UInt64 = 86_400_000
  /// Times one request may be sent elsewhere because a node said it did not process it. Three covers a rolling restart that
  /// meets the same request twice; more would only hide a routing loop.
  public static let repicksMax = 3
  /// Times one call may leave a silent node, or get another attempt beside it. A caller that is cut off tries several in vain.
  public static let movesMax: Int = 8
  /// Draws that try to avoid hosts already tried before a scan looks for one (Envoy's `host_selection_retry_max_attempts`).
  public static let reselectionsMax = 5
  /// Points of a hash ring: 8 MB at 16 bytes a point, and as many as 500 for each of 1,000 endpoints.
  public static let ringPointsMax = 500_000
  /// The pseudo-random Maglev probes before a linear scan. With half the endpoints unavailable, one key in four billion needs the
  /// scan.
  static let maglevProbesMax = 32
  /// Steps in which the weights of endpoints in slow start grow.
  static let warmupSteps = 20
  /// The fixed-point scale for fractional weights, as in slow start and locality shares.
  static let weightScale = 10_000
  /// The default interval between sweeps for expired ejections (Envoy's `interval`).
  static let sweepInterval: Duration = .seconds(10)
  /// The minimum requests per endpoint and interval, and the minimum number of such endpoints, for ejection by failure percentage
  /// (Envoy's `failure_percentage_request_volume` and `failure_percentage_minimum_hosts`).
  static let failureShareRequestsMin = 50
  static let failureShareHostsMin = 5
  /// The cap on the ejection time multiplier, which only prevents arithmetic overflow.
  static let ejectionFactorMax = 1_000_000
  /// The longest ejection of an outlier (Envoy's `max_ejection_time`).
  public static let ejectionTimeMax: Duration = .seconds(300)
  /// How long an endpoint is avoided after failed connections. One that comes back is used again within the limit.
  public static let connectCooldown = Backoff(from: .milliseconds(500), upTo: .seconds(10))
  /// Share of a priority's endpoints that may fail before load spills to the next: 100 / 140 (Envoy's overprovisioning).
  public static let overprovisioningPercent = 140
  static let overprovisioning = 1.4
  /// Concurrent retries always allowed, and the share of active requests allowed above that (Istio's `retryBudget` defaults).
  public static let retryConcurrencyMin = 3
  public static let retryBudgetPercent = 20
  /// Largest back-off as a multiple of its base (Istio).
  public static let backoffMaxFactor = 10
  /// Bytes of a rewritten path: a request line must still fit into what servers accept.
  public static let rewrittenPathBytesMax = 16 * 1024
  /// The maximum size of a header value built from parts of a message. A longer one is omitted.
  public static let headerValueBytesMax = 8 * 1024
  /// Bytes of all headers that one route or token rule makes of parts of a message; further ones are left out. No server takes more.
  static let copiedHeaderBytesMax = 512 * 1024
  /// Elements of `accept-encoding` that are read: browsers send four.
  static let acceptedCodingsMax = 32
  /// Mirrors of one route that a plan can name.
  public static let mirrorsMax = 32
  /// Routes, matches and endpoints an explanation lists before it only counts them.
  public static let explainedRulesMax = 500
  public static let explainedEndpointsMax = 1000
  /// The most near-miss rules that an explanation lists, and the most values per condition, to keep it readable.
  static let nearestRulesMax = 3
  public static let conditionValuesMax = 3
  /// Claims of a token that an explanation shows, and bytes of the text of one.
  static let explainedClaimsMax = 64
  static let explainedClaimBytesMax = 256
  /// The most verified JWTs that a worker caches, at 2 to 4 KiB each: enough for its concurrently active users.
  static let verifiedTokensMax = 1024
  /// Bytes of the request target put in the `www-authenticate` realm when a token is rejected (Envoy, jwt_authn).
  static let realmBytesMax = 256
  /// Digits of a `grpc-timeout` (gRPC over HTTP/2, "TimeoutValue").
  public static let grpcTimeoutDigitsMax = 8
}
