import Simulation

/// `simulate releases SEEDS [FIRST]`.
enum Releases {
  static func pass(_ count: UInt64, from first: UInt64) -> Bool {
    var failed = 0
    var outcomes: [String: Int] = [:]
    var faults = NodeFaultCounts()
    for seed in first..<(first + count) {
      let run = ReleaseRun(seed: seed, tellsStory: count == 1)
      faults.add(run.counts)
      for outcome in run.outcomes { outcomes[outcome, default: 0] += 1 }
      if count == 1 { for line in run.story { say(line) } }
      guard !run.violations.isEmpty else { continue }
      failed += 1
      say("seed \(seed) FAILED: simulate releases 1 \(seed)")
      for violation in run.violations { say("  \(violation)") }
    }
    say("trials and releases, seeds \(first) to \(first + count - 1): \(failed) failed")
    for (name, number) in outcomes.sorted(by: { $0.key < $1.key }).map({ ($0.key, $0.value) }) + faults.named {
      say("  \(name) \(number)")
    }
    return failed == 0
  }
}
