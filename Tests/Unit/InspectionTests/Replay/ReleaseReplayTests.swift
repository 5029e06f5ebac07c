import Testing

@testable import Inspection

/// Decides anew each release of the ring `release_table`, from what its nodes have counted.
@Suite struct ReleaseReplayTests {
  private struct Scene: Decodable {
    enum Ending: String, Decodable { case promoted, rolledBack, held }

    let ending: Ending
    /// Part of the last message.
    let words: String
    let successRate: Double
    let reports: [String: ReleaseReport]
  }

  private static let names = SceneRecord.names(in: "releases")
  /// A record ends with the ring. The replay goes on with so many of its last steps, in turn.
  private static let repeatedSteps = 3

  @Test func `the scenes are there`() { #expect(Self.names.count >= 30) }

  @Test(arguments: names) func `a release ends as it should`(name: String) throws {
    let scene: Scene = try SceneRecord(name, in: "releases").decoded()
    let ended = try release(scene)
    #expect(ended.phase == (scene.ending == .promoted ? .succeeded : .failed), "\(ended.message)")
    #expect(ended.message.contains(scene.words))
  }

  /// For at most an hour.
  private func release(_ scene: Scene) throws -> Release {
    let recorded = Set(scene.reports.values.flatMap(\.steps).map(\.number)).sorted()
    try #require(!recorded.isEmpty)
    let repeated = Array(recorded.suffix(Self.repeatedSteps))
    var plan = ReleasePlan(weights: [30], interval: .seconds(10))
    plan.failureLimit = 1 - scene.successRate / 100
    var record = Release(canary: "shop", selector: ["version": "v1"])
    var facts = ReleaseDecision.Facts(now: 1_000_001_000, selector: ["version": "v2"])
    for turn in 0..<360 {
      record = ReleaseDecision(record, plan, facts).release
      guard record.phase.isUnderWay else { break }
      let number = turn < recorded.count ? recorded[turn] : repeated[(turn - recorded.count) % repeated.count]
      facts.reports = scene.reports.mapValues { report in
        var steps = report.steps.filter { $0.number == number }
        for index in steps.indices { steps[index].number = facts.now / 10_000 }
        return ReleaseReport(steps: steps)
      }
      facts.now += 10_000
    }
    return record
  }
}
