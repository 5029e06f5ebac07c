import Primitives
import SnapshotModel
import Telemetry
import Testing

@testable import Traffic

/// The largest numbers and lists that objects may have.
@Suite struct ExtremeNumberTests {
  @Test(arguments: [
    (1 << 31, Duration.seconds(3_600 * 1_024 * 1_024)), (Int(UInt32.max), .seconds(86_400)), (1_000, .nanoseconds(Int64.max)),
  ])
  func `a bucket keeps its tokens when their product with the interval passes 64 bits`(tokens: Int, interval: Duration) throws {
    let bucket = TokenBucket(LocalRateLimit.Bucket(maxTokens: tokens, tokensPerFill: 1, fillInterval: interval))
    let now = Instant(nanoseconds: 1_000)
    var state: UInt64 = 0
    for _ in 0..<10 { state = try #require(bucket.take(from: state, at: now)) }
    #expect(bucket.tokens(state, at: now) == tokens - 10)
    #expect(bucket.wait(state, at: now) == .zero)
  }

  @Test func `the largest limit of the mesh goes on without its owner`() {
    let now = Instant(nanoseconds: 1_000_000_000)
    let allowance = RateLimitAllowance(budget: [1], limit: Int(UInt32.max), seconds: 60, nodes: 1, at: now, wallClock: 1_000)
    allowance.goOnAlone(at: now, denies: false)
    #expect(allowance.take(at: now).outcome == .admitted)
  }

  private struct LongValues: CommandValues {
    func append(_ command: CommandOperator, to out: inout [UInt8]) { out += repeatElement(0x61, count: 8_000) }
  }

  @Test func `headers that copy parts of a request have a limit together`() {
    let field = HeaderOperations.Field(name: [0x61], value: [], format: CommandFormat("%REQ(x-long)%"))
    let filled = HeaderOperations(remove: [], set: [], add: Array(repeating: field, count: 4_096)).filled(by: LongValues())
    #expect(filled.add.count == TrafficLimits.copiedHeaderBytesMax / 8_000 + 1)
  }
}
