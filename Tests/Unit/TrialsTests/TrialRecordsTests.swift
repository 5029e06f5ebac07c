import Consensus
import Primitives
import Testing

@testable import Trials

@Suite struct TrialRecordsTests {
  private let put = ObjectPut(key: TrialBench.key, bytes: [1])

  @Test func `a trial is no revision until it is promoted, and ends once`() throws {
    var bench = try TrialBench()
    let trial = try bench.begin()
    #expect(bench.records.running == trial && bench.control.revision == .zero)
    let ruling = try bench.run { $0.count(50, on: [0, 1, 2]) }
    let (promotion, abort) = (bench.records.entry(for: ruling, of: trial, at: 6), bench.records.abort(by: "test", at: 6))
    let taken = [try bench.commit(promotion, puts: [put]), try bench.commit(abort), try bench.commit(promotion)]
    #expect(taken == [true, false, false])
    let status = try #require(bench.records.statuses.last)
    #expect(status.phase == .promoted && status.version == bench.control.revision && bench.records.running == nil)
  }

  @Test func `a promotion does not overwrite a change that came first`() throws {
    var bench = try TrialBench()
    let trial = try bench.begin()
    let ruling = try bench.run { $0.count(50, on: [0, 1, 2]) }
    let promotion = bench.records.entry(for: ruling, of: trial, at: 6)
    try bench.commit(nil, puts: [ObjectPut(key: TrialBench.key, bytes: [2])])
    let isTaken = try bench.commit(promotion, puts: [put])
    #expect(!isTaken && bench.control.objects[TrialBench.key]?.bytes == [2])
  }

  @Test func `one trial runs at a time, and the log keeps the last twenty and the count of all`() throws {
    var bench = try TrialBench()
    for _ in 0..<25 {
      let before = bench.records
      let rival = before.begin(try bench.begin(), by: "rival", at: 5)
      let taken = [try bench.commit(rival), try bench.commit(bench.records.abort(by: "test", at: 6)), try bench.commit(rival)]
      #expect(taken == [false, true, false])
    }
    #expect(bench.records.statuses.map(\.number) == Array(6...25) && bench.records.statuses.last?.total(of: .aborted) == 25)
  }

  @Test func `only the chosen process serves a trial, until its own deadline`() throws {
    var bench = try TrialBench()
    let trial = try bench.begin()
    func served(on index: Int, life: UInt64, after seconds: [Int]) -> [Bool] {
      var seat = TrialSeat(node: bench.nodes[index], life: life)
      return seconds.map { seat.trial(in: bench.control, at: bench.now + .seconds($0)) == trial }
    }
    #expect(served(on: 0, life: 1, after: [0, 89, 90, 0]) == [true, true, false, false])
    #expect(served(on: 0, life: 2, after: [0]) == [false] && served(on: 1, life: 1, after: [0]) == [false])
    try bench.commit(nil, puts: [put])
    #expect(served(on: 0, life: 1, after: [0]) == [false])
  }
}
