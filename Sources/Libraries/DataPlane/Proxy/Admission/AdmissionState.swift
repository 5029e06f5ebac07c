import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// What the admission steps of one worker keep from call to call: verified tokens, login sessions and rate limit quota.
///
/// Most nodes have neither logins nor rate limits, so their state is made on first use.
struct AdmissionState {
  private var tokens: TokenVerifier
  private var loginsIfUsed: WorkerLogins?
  private var rateLimiterIfUsed: RateLimiter?

  init(tokens: TokenVerifier) { self.tokens = tokens }

  var loginMetrics: [MetricFamily] { loginsIfUsed?.metrics ?? [] }

  @inline(__always) mutating func authenticate(
    _ head: inout RequestHead, by policies: InboundPolicies, at now: Instant
  ) throws(Admission.Refusal) -> VerifiedClaims? {
    try tokens.authenticate(&head, by: policies, at: now)
  }

  @inline(__always) mutating func logins(of worker: Worker) -> WorkerLogins {
    if let loginsIfUsed { return loginsIfUsed }
    let logins = WorkerLogins(worker.shared.logins)
    loginsIfUsed = logins
    return logins
  }

  @inline(__always) mutating func rateLimiter(of worker: Worker) -> RateLimiter {
    if let rateLimiterIfUsed { return rateLimiterIfUsed }
    let limiter = RateLimiter(of: worker, worker.shared.budgets)
    rateLimiterIfUsed = limiter
    return limiter
  }
}
