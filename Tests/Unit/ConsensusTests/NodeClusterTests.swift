import Primitives
import Simulation
import TestSupport
import Testing

/// Whole nodes under faults, and storms over Raft alone, with fixed seeds. `make simulate` draws new ones;
/// what they found has a test of its own, because a seed shows something else with every change.
struct NodeClusterTests {
  @Test(arguments: [6, 4_000_000])
  func `a cluster of whole nodes keeps every promise under faults and converges when they end`(_ seed: UInt64) {
    let run = NodeRun(seed: seed)
    let words = run.violations.joined(separator: "\n")
    #expect(run.violations.isEmpty, "make simulate SEED=\(seed)\n\(words)\n\(run.summary)")
    #expect(run.counts.crashes + run.counts.pauses > 0 && run.counts.lost > 0, "seed \(seed): a fault had no effect")
  }

  /// What these seeds found was wrong in the simulation: a leader of an earlier term was asked for what was decided in a later
  /// one (4), entries were applied while others still were (35), and a late write left a gap where a log had rotted.
  @Test(arguments: sampled([4, 35, 471_644_047_766, 1_000_000]))
  func `servers of one log keep every promise while leaders come and go, and decide again when that ends`(_ seed: UInt64) {
    let run = RaftRun(seed: seed)
    #expect(run.violations.isEmpty, "simulate raft 1 \(seed)\n\(run.violations.joined(separator: "\n"))\n\(run.summary)")
  }

  @Test func `a cluster that grows to nine nodes and shrinks to one has up to seven voters, and is written to at every size`() {
    let run = GrowthRun(sizes: [1, 2, 3, 5, 7, 9, 7, 5, 3, 2, 1], votersWanted: 7, seed: 1)
    #expect(run.violations.isEmpty, "\(run.violations.joined(separator: "\n"))")
    #expect(run.stages.map(\.voters) == [1, 1, 3, 5, 7, 7, 7, 5, 3, 1, 1])
    #expect(run.stages.allSatisfy { $0.isWritable }, "\(run.stages)")
  }

  @Test func `a cluster that was made by tokens outlives its first hosts`() {
    let run = OperatorRun(seed: 1, steps: [.move, .sleep])
    #expect(run.violations.isEmpty, "\(run.violations.joined(separator: "\n"))\n\(run.summary)")
  }

  @Test func `worker nodes never vote or hold a role, and outlive all control nodes that they knew`() {
    let run = OperatorRun(seed: 3, steps: [.sleep], workers: 2)
    #expect(run.violations.isEmpty, "\(run.violations.joined(separator: "\n"))\n\(run.summary)")
  }

  @Test func `a first host that went down while the cluster grew catches up`() {
    let run = OperatorRun(seed: 357_112_594_721)
    #expect(run.violations.isEmpty, "\(run.violations.joined(separator: "\n"))\n\(run.summary)")
  }

  @Test(arguments: MachineRun.Fault.allCases)
  func `views tell the truth under a fault of real machines, and the cluster heals`(_ fault: MachineRun.Fault) {
    let run = MachineRun(seed: 24, faults: [fault], tellsStory: true)
    #expect(run.violations.isEmpty, "\((run.violations + run.story).joined(separator: "\n"))")
  }

  @Test func `one seed gives one run`() {
    let runs = (0..<2).map { _ in NodeRun(seed: 6, safety: .seconds(3), liveness: .zero, tellsStory: true) }
    #expect(runs[0].story == runs[1].story && runs[0].counts == runs[1].counts)
  }
}
