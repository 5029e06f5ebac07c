import Primitives
import Testing

@Suite struct BackoffTests {
  @Test func `the delay doubles up to the limit and starts again after a reset`() {
    var backoff = Backoff(from: .milliseconds(250), upTo: .seconds(3))
    #expect(backoff.isReset)
    let delays = (0..<6).map { _ in backoff.next() }
    #expect(delays == [250, 500, 1000, 2000, 3000, 3000].map { Duration.milliseconds($0) })
    #expect(!backoff.isReset)
    backoff.reset()
    #expect(backoff.next() == .milliseconds(250))
  }

  @Test func `no count of failures overflows`() {
    var backoff = Backoff(from: .milliseconds(1), upTo: .seconds(86_400))
    #expect(backoff.delay(afterEarlierFailures: .max) == backoff.limit)
    #expect(backoff.delay(afterEarlierFailures: .min) == backoff.initial)
    for _ in 0..<1000 { _ = backoff.next() }
    #expect(backoff.next() == backoff.limit)
  }

  @Test func `jitter is one draw between half of the delay and all of it`() {
    var random = SeededGenerator(seed: 7)
    var twin = random
    for _ in 0..<100 { #expect(random.jittered(.seconds(2)) == twin.duration(in: .seconds(1) ... .seconds(2))) }
  }
}
