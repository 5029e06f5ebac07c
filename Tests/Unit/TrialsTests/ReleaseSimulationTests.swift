import Simulation
import TestSupport
import Testing

@Suite struct ReleaseSimulationTests {
  /// One seed for each pace of faults.
  @Test(arguments: sampled(3...UInt64(5)))
  func `trials and releases end once under faults, and all nodes agree`(_ seed: UInt64) {
    let run = ReleaseRun(seed: seed, seconds: 100)
    #expect(run.violations.isEmpty, "\(run.violations.joined(separator: "\n"))")
    #expect(["trials", "releases"].allSatisfy { word in run.outcomes.contains { $0.hasPrefix(word) } }, "\(run.outcomes)")
  }
}
