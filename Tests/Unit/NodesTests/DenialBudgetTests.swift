import Primitives
import Testing

@testable import Nodes

@Suite struct DenialBudgetTests {
  @Test func `the flood of one asker is counted, and hides no other`() {
    var budgets = DenialBudgets()
    let flood = (0..<LogLimits.denialsBurst + 3).map { _ in budgets.take(.user(uid: 1), at: .zero) }
    #expect(flood.suffix(4) == [.write, .firstLeftOut, .leftOut, .leftOut])
    let later = [budgets.take(.user(uid: 2), at: .zero), budgets.take(.user(uid: 1), at: .zero + .seconds(1))]
    #expect(later == [.write, .write] && budgets.counts == [UInt64(flood.count + 2), 0, 0])
    let (leftOut, again) = (budgets.takeLeftOut(), budgets.takeLeftOut())
    #expect(leftOut.map(\.0) == [.user(uid: 1)] && leftOut.map(\.1) == [3] && again.isEmpty)
  }

  @Test func `askers beyond the limit share one budget`() {
    var budgets = DenialBudgets()
    let verdicts = (0..<10_000).map { budgets.take(.user(uid: $0), at: .zero) }
    #expect(verdicts.count { $0 == .write } == LogLimits.deniedAskersMax + LogLimits.denialsBurst)
  }
}
