import Simulation
import Testing

/// A small run of what `simulate costs` prints, so that it goes on working.
struct CostRunTests {
  @Test func `twenty nodes on two cores keep few links, write no entry for a revision, and know a death in time`() throws {
    var run = try CostRun(size: 20, cores: 2, costs: CostTable())
    var steps = [run.form()]
    #expect(run.rest().links <= 16)
    let (apply, death) = (run.applyAndWait(), run.death())
    steps += [apply, death, run.top(), run.addWorkload()]
    #expect(steps.allSatisfy { $0.time != nil && $0.falseDeaths == 0 }, "\(steps)")
    #expect(apply.entriesWritten == 0 && apply.followerCPU > .zero)
    #expect(try #require(death.time) <= .milliseconds(1_500))
  }
}
