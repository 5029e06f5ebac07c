import Primitives
import SnapshotModel
import Synchronization

/// The buckets of one local rate limit, which all workers of the node take from (Envoy, `local_ratelimit`).
public final class LocalLimiter: Sendable {
  public let policy: LocalRateLimit
  private let usual: SharedTokenBucket
  /// Parallel to the policy's descriptors.
  private let buckets: [SharedTokenBucket]
  /// For each descriptor without a fixed value, one bucket per value seen, with the most recently used last.
  private let byValue: Mutex<[[(descriptor: RateLimitDescriptor, bucket: SharedTokenBucket)]]>

  public init(_ policy: LocalRateLimit) {
    self.policy = policy
    usual = SharedTokenBucket(policy.bucket)
    buckets = policy.descriptors.map { SharedTokenBucket($0.bucket) }
    byValue = Mutex(policy.descriptors.map { _ in [] })
  }

  public enum Verdict {
    /// The request is allowed. The value holds the headers to add to the response.
    case passes([HeaderOperations.Field])
    case refused(Admission.Refusal)
  }

  /// Takes a token from the bucket of each matching descriptor, the slowest first, and stops at an empty one. The default
  /// bucket comes last, if no descriptor matches or the policy always uses it.
  public func count(_ descriptors: [RateLimitDescriptor] = [], at now: Instant, random: inout SeededGenerator) -> Verdict {
    guard Self.isChosen(policy.enabledPartsPerMillion, &random) else { return .passes([]) }
    let matching = descriptors.isEmpty ? [] : descriptors.compactMap(bucket).sorted { $0.tokensPerSecond < $1.tokensPerSecond }
    var emptyBucket = matching.first { !$0.take(at: now) }
    let usesDefaultBucket: Bool = matching.isEmpty || policy.alwaysTakesUsualToken
    if emptyBucket == nil, usesDefaultBucket, !usual.take(at: now) { emptyBucket = usual }
    let fields = policy.addsRateLimitHeaders ? (emptyBucket ?? matching.first ?? usual).statusFields(at: now) : []
    guard emptyBucket != nil else { return .passes(fields) }
    guard Self.isChosen(policy.enforcedPartsPerMillion, &random) else { return .passes(fields + policy.responseHeaders) }
    var refusal = Admission.Refusal(.rateLimited)
    refusal.answer.status = policy.status
    refusal.fields = fields + policy.responseHeaders
    return .refused(refusal)
  }

  /// Whether the limiter is in the same state as a new one.
  fileprivate func isUnused(at now: Instant) -> Bool {
    ([usual] + buckets + byValue.withLock { $0.joined().map(\.bucket) }).allSatisfy { $0.isFull(at: now) }
  }

  /// The bucket of the policy's descriptor with exactly these entries. Failing that, a descriptor with an empty value matches
  /// any value, and has a bucket for each. The least recently used of those is evicted.
  private func bucket(of descriptor: RateLimitDescriptor) -> SharedTokenBucket? {
    if let index = policy.descriptors.firstIndex(where: { $0.entries == descriptor.entries }) { return buckets[index] }
    let open = policy.descriptors.firstIndex { written in
      written.entries.elementsEqual(descriptor.entries) { $0.key == $1.key && ($0.value.isEmpty || $0.value == $1.value) }
    }
    guard let open else { return nil }
    return byValue.withLock { all in
      let known = all[open].lastIndex { $0.descriptor == descriptor }.map { all[open].remove(at: $0).bucket }
      if all[open].count >= policy.valuesMax { all[open].removeFirst() }
      let bucket = known ?? SharedTokenBucket(policy.descriptors[open].bucket)
      all[open].append((descriptor, bucket))
      return bucket
    }
  }

  private static func isChosen(_ partsPerMillion: UInt32, _ random: inout SeededGenerator) -> Bool {
    partsPerMillion >= 1_000_000 || random.below(1_000_000) < UInt64(partsPerMillion)
  }
}

/// The limiters of a node's workloads. They outlive snapshots, so that counting goes on.
public final class LocalLimiters: Sendable {
  /// A limit in a patch of one workload.
  public struct Source: Hashable, Sendable {
    let workload: String
    let patch: String
    let limit: LocalRateLimit

    public init(workload: String, patch: String, limit: LocalRateLimit) {
      self.workload = workload
      self.patch = patch
      self.limit = limit
    }
  }

  private let limiters = Mutex<[Source: [String: LocalLimiter]]>([:])

  public init() {}

  /// - Parameter owner: the route or virtual host whose requests are counted separately.
  public func limiter(of source: Source, owner: String) -> LocalLimiter {
    limiters.withLock { all in
      let limiter = all[source]?[owner] ?? LocalLimiter(source.limit)
      all[source, default: [:]][owner] = limiter
      return limiter
    }
  }

  /// Forgets the limits that were changed or removed. Unused ones go, too, since their routes may be gone.
  public func keep(only sources: Set<Source>, at now: Instant) {
    limiters.withLock { all in
      all = all.filter { sources.contains($0.key) }.mapValues { $0.filter { !$0.value.isUnused(at: now) } }
    }
  }
}
