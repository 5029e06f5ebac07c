import Primitives
import Testing

@testable import Inspection

/// Releases whose calls are flawless as a whole.
@Suite struct ReleasePeersTests {
  private static let began: UInt64 = 1_000_001_000
  private let fine: AnswerCounts = AnswerCounts(successes: 5)

  private func release(errors: [ActiveError] = [], _ count: (inout ReleasePeers) -> Void) throws -> Release {
    var record = Release(canary: "shop", selector: ["version": "v1"])
    var facts = ReleaseDecision.Facts(now: Self.began, selector: ["version": "v2"])
    facts.service = "default/shop"
    facts.candidates = ["default/shop-v2@n2"]
    facts.errors = errors
    for _ in 0..<30 where record.phase != .succeeded {
      record = ReleaseDecision(record, ReleasePlan(weights: [50], interval: .seconds(20)), facts).release
      var peers = ReleasePeers()
      count(&peers)
      let step = ReleaseStep(
        number: facts.now / 10_000, canary: .init(attempts: 900), primary: .init(attempts: 900), peers: peers)
      facts.reports = ["n1": ReleaseReport(steps: [step])]
      facts.now += 10_000
    }
    #expect(try Release(decoding: record.encoded) == record)
    return record
  }

  @Test(arguments: [(ReleasePeers.Direction.inbound, "from"), (.outbound, "to")])
  func `one caller or one called service holds a release`(direction: ReleasePeers.Direction, word: String) throws {
    let held = try release { $0.add(direction, "default/other", candidate: AnswerCounts(rejections: 5), baseline: fine) }
    #expect(held.phase == .progressing)
    #expect(held.message == "inconclusive: calls \(word) default/other: 145 of 145 requests got 4xx on v2, 0 of 145 on v1")
  }

  @Test func `a new dependency may answer 404 but not fail, and a shared one may fail`() throws {
    let failing = AnswerCounts(failures: 5)
    #expect(try release { $0.add(.outbound, "default/cache", candidate: AnswerCounts(rejections: 5)) }.phase == .succeeded)
    #expect(try release { $0.add(.outbound, "default/cache", candidate: failing) }.phase == .progressing)
    #expect(try release { $0.add(.outbound, "default/db", candidate: failing, baseline: failing) }.phase == .succeeded)
  }

  @Test func `many callers with many 4xx hold no good release`() throws {
    var random = SeededGenerator(seed: 1)
    func drawn() -> AnswerCounts {
      let rejections = UInt64((0..<10).count { _ in random.chance(0.3) })
      return AnswerCounts(successes: 10 - rejections, rejections: rejections)
    }
    for _ in 0..<50 {
      let record = try release { peers in
        for caller in 0..<60 { peers.add(.inbound, "c\(caller)", candidate: drawn(), baseline: drawn()) }
      }
      #expect(record.phase == .succeeded, "\(record.message)")
    }
  }

  @Test func `a cold cache holds a release only until it is warm`() throws {
    var steps = 0
    let hits = AnswerCounts(successes: 50)
    let record = try release {
      steps += 1
      $0.add(.outbound, "default/cache", candidate: steps <= 6 ? AnswerCounts(rejections: 50) : hits, baseline: hits)
    }
    #expect(record.phase == .succeeded && (7...10).contains(steps))
  }

  @Test func `a promotion says that calls have multiplied`() throws {
    let record = try release {
      $0.add(.outbound, "default/db", candidate: AnswerCounts(successes: 7200), baseline: AnswerCounts(successes: 900))
    }
    #expect(record.message.contains("v2 calls default/db about 8 times as often for each request"))
  }

  @Test func `a promotion says what was not compared`() throws {
    let record = try release { $0.add(.outbound, "default/db", baseline: fine) }
    #expect(record.message.hasSuffix("; only v1 called default/db; bodies were not compared"))
  }

  @Test(arguments: [
    (ActiveError(text: "the new replica", since: 0, workloads: ["default/shop-v2@n2"]), true),
    (ActiveError(text: "the old replica", since: 0, workloads: ["default/shop-v1@n2"]), false),
    (ActiveError(text: "further down", since: began, failing: ["default/disk"], upstream: ["default/shop"]), true),
    (ActiveError(text: "older", since: 0, failing: ["default/disk"], upstream: ["default/shop"]), false),
    (ActiveError(text: "shared", since: began, failing: ["default/db"], upstream: ["default/shop"]), false),
    (ActiveError(text: "elsewhere", since: began, failing: ["default/ads"], upstream: ["default/ads"]), false),
  ])
  func `a promotion waits for the errors that concern the candidate`(error: ActiveError, waits: Bool) throws {
    let record = try release(errors: [error]) { $0.add(.outbound, "default/db", candidate: fine, baseline: fine) }
    #expect(record.phase == (waits ? .progressing : .succeeded) && record.message.hasSuffix(error.text) == waits)
  }
}
