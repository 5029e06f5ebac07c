import Inspection
import Primitives
import Problems
import Telemetry
import Testing

@testable import Admin

@Suite struct HostProblemsTests {
  /// Leads of the clocks of n1, n2, … as n1 sees them, and how the one sentence begins.
  static let clocks: [([Int64], String?)] = [
    ([0, 1, -2], nil), ([0, 0, 93_600], "n3 is 93600 s ahead of"), ([0, 600, 600], "n1 is 600 s behind"),
    ([0, -60], "n2 is 60 s behind"), ([0], nil),
  ]

  @Test(arguments: clocks) func `the clock that differs from most is named, also the asker's own`(
    leads: [Int64], named: String?
  ) throws {
    let byNode = try Dictionary(
      uniqueKeysWithValues: leads.enumerated().map { (try NodeName("n\($0.offset + 1)"), $0.element) })
    let told = HostProblems.clocks(byNode).map { $0.problem.text.prefix { $0 != ";" } }
    #expect(told == (named.map { ["The clock of node \($0) the others"[...]] } ?? []))
  }
}
