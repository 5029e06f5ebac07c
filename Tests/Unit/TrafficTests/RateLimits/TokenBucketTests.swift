import Dispatch
import Primitives
import SnapshotModel
import Synchronization
import Testing

@testable import Traffic

// Envoy, local rate limit: `max_tokens`, `tokens_per_fill`, `fill_interval`.

private let start = Instant.seconds(1000)

private func limit(
  _ most: Int, _ perFill: Int, every interval: Duration, enabled: UInt32 = 1_000_000, enforced: UInt32 = 1_000_000
) -> LocalLimiter {
  LocalLimiter(
    LocalRateLimit(
      bucket: LocalRateLimit.Bucket(maxTokens: most, tokensPerFill: perFill, fillInterval: interval),
      enabledPartsPerMillion: enabled, enforcedPartsPerMillion: enforced))
}

extension LocalLimiter {
  fileprivate func refusal(of entries: [String: String] = [:], at now: Instant = start) -> Admission.Refusal? {
    var random = SeededGenerator(seed: 1)
    let descriptors = entries.map { RateLimitDescriptor([RateLimitDescriptor.Entry(key: bytes($0), value: bytes($1))]) }
    return if case .refused(let refusal) = count(descriptors, at: now, random: &random) { refusal } else { nil }
  }

  fileprivate func admits(at now: Instant, random: inout SeededGenerator) -> Bool {
    if case .passes = count(at: now, random: &random) { true } else { false }
  }
}

private func passed(_ bucket: LocalLimiter, _ count: Int, at now: Instant = start, seed: UInt64 = 3) -> Int {
  var random = SeededGenerator(seed: seed)
  return (0..<count).count { _ in bucket.admits(at: now, random: &random) }
}

@Test func `a bucket starts full, empties, and fills at its rate up to its size`() {
  let bucket = limit(10, 10, every: .seconds(60))
  #expect(passed(bucket, 50) == 10)
  #expect(passed(bucket, 50, at: start + .seconds(5)) == 0)
  #expect(passed(bucket, 50, at: start + .seconds(6)) == 1)
  #expect(passed(bucket, 50, at: start + .seconds(36)) == 5)
  #expect(passed(bucket, 50, at: start + .seconds(100_000)) == 10)
}

@Test func `it agrees with a bucket that counts in fractions`() {
  for seed in 1...20 as ClosedRange<UInt64> {
    var generator = SeededGenerator(seed: seed)
    let (most, perFill) = (1 + generator.index(below: 20), 1 + generator.index(below: 9))
    let bucket = limit(most, perFill, every: .seconds(1))
    var tokens = Double(most)
    var now = start
    var random = SeededGenerator(seed: 1)
    for _ in 0..<500 {
      let pause = Duration.milliseconds(1 + generator.index(below: 400))
      now = now + pause
      tokens = min(Double(most), tokens + pause.inSeconds * Double(perFill))
      let admits = bucket.admits(at: now, random: &random)
      // A hair's breadth from a whole token the two may differ by rounding.
      if abs(tokens - 1) > 1e-6 { #expect(admits == (tokens >= 1), "seed \(seed)") }
      if admits { tokens -= 1 }
    }
  }
}

@Test func `only the enabled share is counted and only the enforced share refused`() {
  #expect(passed(limit(1, 1, every: .seconds(60), enabled: 0), 100) == 100)
  #expect(passed(limit(1, 1, every: .seconds(60), enforced: 0), 100) == 100)
  let half = passed(limit(1, 1, every: .seconds(3600), enforced: 500_000), 10_001) - 1
  #expect(isPlausible(half, of: 10_000, p: 0.5))
}

@Test func `workers together take no more tokens than there are`() {
  let bucket = limit(1000, 1, every: .seconds(3600))
  let total = Mutex(0)
  DispatchQueue.concurrentPerform(iterations: 4) { thread in
    let count = passed(bucket, 2000, seed: UInt64(thread))
    total.withLock { $0 += count }
  }
  #expect(total.withLock { $0 } == 1000)
}

@Test func `the status tells what is left and when there is more`() {
  let bucket = SharedTokenBucket(LocalRateLimit.Bucket(maxTokens: 3, fillInterval: .seconds(10)))
  #expect(bucket.status(at: start) == (3, 0))
  for _ in 0..<3 { _ = bucket.take(at: start) }
  #expect(bucket.status(at: start) == (0, 10))
  #expect(bucket.status(at: start + .seconds(4)) == (0, 6))
  #expect(bucket.status(at: start + .seconds(10)) == (1, 0))
}

@Test func `extreme policies neither trap nor block`() {
  #expect(passed(limit(Int(UInt32.max), Int(UInt32.max), every: .milliseconds(50)), 100) == 100)
  #expect(passed(limit(1, 1, every: .seconds(Int64.max / 2_000_000_000)), 3) <= 1)
}

private func hourly(_ tokens: Int) -> LocalRateLimit.Bucket {
  LocalRateLimit.Bucket(maxTokens: tokens, fillInterval: .seconds(3600))
}

@Test func `the refusal of a rate limit says what was asked for`() throws {
  let why = HeaderOperations.Field(name: bytes("x-why"), value: bytes("busy"))
  let limiter = LocalLimiter(LocalRateLimit(bucket: hourly(1), status: 430, responseHeaders: [why], addsRateLimitHeaders: true))
  #expect(limiter.refusal() == nil)
  let refusal = try #require(limiter.refusal())
  #expect(refusal.answer.status == 430 && refusal.answer.flags == .rateLimited)
  #expect(
    refusal.fields.map { "\(text($0.name) ?? ""): \(text($0.value) ?? "")" } == [
      "x-ratelimit-limit: 1", "x-ratelimit-remaining: 0", "x-ratelimit-reset: 3600", "x-why: busy",
    ])
  #expect(LocalLimiter(LocalRateLimit(bucket: hourly(0))).refusal() != nil)
}

@Test(arguments: [true, false]) func `a descriptor has its own bucket, and one without a value has one for each`(isShared: Bool)
{
  var policy = LocalRateLimit(bucket: hourly(4))
  policy.descriptors = [("", 1), ("staff", 2)].map { value, tokens in
    LocalRateLimit.Descriptor(
      entries: [RateLimitDescriptor.Entry(key: bytes("user"), value: bytes(value))], bucket: hourly(tokens))
  }
  (policy.alwaysTakesUsualToken, policy.valuesMax) = (isShared, 2)
  let limiter = LocalLimiter(policy)
  let passes = ["staff", "staff", "staff", "a", "b", "a", "c", "a", "b"].map { limiter.refusal(of: ["user": $0]) == nil }
  #expect(passes == [true, true, false, true, true, false, !isShared, false, !isShared])
  #expect((limiter.refusal() == nil) != isShared)
}

@Test func `counting goes on in the next state, unless the limit was changed or removed`() {
  let limiters = LocalLimiters()
  let sources = [1, 2].map { LocalLimiters.Source(workload: "web", patch: "a", limit: LocalRateLimit(bucket: hourly($0))) }
  #expect(limiters.limiter(of: sources[0], owner: "login").refusal() == nil)
  limiters.keep(only: [sources[0]], at: start)
  #expect(limiters.limiter(of: sources[0], owner: "login").refusal() != nil)
  #expect(limiters.limiter(of: sources[0], owner: "rest").refusal() == nil)
  limiters.keep(only: [sources[1]], at: start)
  #expect(limiters.limiter(of: sources[0], owner: "login").refusal() == nil)
}
