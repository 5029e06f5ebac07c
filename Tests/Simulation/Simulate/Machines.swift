import Simulation

/// Runs clusters under the faults of real machines.
enum Machines {
  static func pass(_ count: UInt64, from first: UInt64) -> Bool {
    var failed = 0
    var counts: [String: Int] = [:]
    var outage: Duration = .zero
    var difference: Duration = .zero
    for seed in first..<(first + count) {
      let run = MachineRun(seed: seed, tellsStory: count == 1)
      counts.merge(run.counts, uniquingKeysWith: +)
      outage = max(outage, run.longestSilentOutage)
      difference = max(difference, run.longestSilentDifference)
      if count == 1 { for line in run.story { say(line) } }
      guard !run.violations.isEmpty else { continue }
      failed += 1
      say("seed \(seed) FAILED: simulate machines 1 \(seed)")
      for violation in run.violations { say("  \(violation)") }
    }
    say("seeds \(first) to \(first + count - 1): \(failed) failed")
    say("  longest unreported outage \(outage), longest unreported difference \(difference)")
    for (name, number) in counts.sorted(by: <) { say("  \(name) \(number)") }
    return failed == 0
  }
}
