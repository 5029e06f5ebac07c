import Primitives
import SnapshotModel
import Synchronization

/// A token bucket as one number: the moment at which it would be full again (Envoy's `AtomicTokenBucketImpl`, which is the
/// generic cell rate algorithm of ITU-T I.371). Tokens come one by one, `tokensPerFill` in each interval.
public struct TokenBucket: Hashable, Sendable {
  private let nanosecondsPerToken: UInt64
  private let tokensMax: UInt64

  public init(_ policy: LocalRateLimit.Bucket) {
    let interval = UInt64(max(1, policy.fillInterval.nanosecondsClamped))
    tokensMax = min(UInt64(max(1, policy.maxTokens)), Self.spanMax)
    nanosecondsPerToken = max(1, min(interval / UInt64(max(1, policy.tokensPerFill)), Self.spanMax / tokensMax))
  }

  /// A bucket that would take longer than these 146 years to fill keeps its size, and fills within them.
  private static var spanMax: UInt64 { 1 << 62 }
  private var span: UInt64 { nanosecondsPerToken * tokensMax }

  /// Takes one token: the bucket's next state, or nil when it is empty. A bucket starts with 0, which is full.
  func take(from fullAt: UInt64, at now: Instant) -> UInt64? {
    let begin = max(fullAt, now.nanoseconds)
    let (next, overflow) = begin.addingReportingOverflow(nanosecondsPerToken)
    guard !overflow, next - now.nanoseconds <= span else { return nil }
    return next
  }

  /// Whole tokens in the bucket.
  func tokens(_ fullAt: UInt64, at now: Instant) -> Int {
    let missing = fullAt > now.nanoseconds ? fullAt - now.nanoseconds : 0
    return Int(clamping: missing >= span ? 0 : (span - missing) / nanosecondsPerToken)
  }

  /// Time until the bucket has a token again; zero when it has one.
  func wait(_ fullAt: UInt64, at now: Instant) -> Duration {
    let missing = fullAt > now.nanoseconds ? fullAt - now.nanoseconds : 0
    let most = span - nanosecondsPerToken
    return missing <= most ? .zero : .nanoseconds(Int64(clamping: missing - most))
  }
}

/// A bucket that all workers of the node take from, without a lock.
final class SharedTokenBucket: Sendable {
  private let policy: LocalRateLimit.Bucket
  private let bucket: TokenBucket
  private let fullAt = Atomic<UInt64>(0)

  init(_ policy: LocalRateLimit.Bucket) {
    self.policy = policy
    bucket = TokenBucket(policy)
  }

  var tokensPerSecond: Double { Double(policy.tokensPerFill) / policy.fillInterval.inSeconds }

  func isFull(at now: Instant) -> Bool { fullAt.load(ordering: .relaxed) <= now.nanoseconds }

  /// False when the bucket is empty.
  func take(at now: Instant) -> Bool {
    var state = fullAt.load(ordering: .relaxed)
    while policy.maxTokens > 0, let next = bucket.take(from: state, at: now) {
      let (exchanged, original) = fullAt.compareExchange(expected: state, desired: next, ordering: .relaxed)
      if exchanged { return true }
      state = original
    }
    return false
  }

  func status(at now: Instant) -> (remaining: Int, resetSeconds: Int) {
    let state = fullAt.load(ordering: .relaxed)
    return (min(policy.maxTokens, bucket.tokens(state, at: now)), Int(bucket.wait(state, at: now).inSeconds.rounded(.up)))
  }

  private static let statusFieldNames = ["x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset"].map {
    Array($0.utf8)
  }

  /// The rate limit response headers (draft-polli-ratelimit-headers-03).
  func statusFields(at now: Instant) -> [HeaderOperations.Field] {
    let status = status(at: now)
    return zip(Self.statusFieldNames, [policy.maxTokens, status.remaining, status.resetSeconds]).map {
      HeaderOperations.Field(name: $0, value: Array(String($1).utf8))
    }
  }
}
