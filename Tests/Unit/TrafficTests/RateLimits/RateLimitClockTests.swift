import Testing

@testable import Traffic

@Suite struct RateLimitClockTests {
  @Test func `a budget that is spent begins anew after the clock was set back`() {
    var ledger = RateLimitLedger(of: 0)
    let ask = QuotaRequest(budget: [1], limit: 1, seconds: 60)
    let now = 1_700_000_000_000
    let lent = [now, now - 1_000, now - 26 * 3_600_000].map { moment -> Int? in
      guard case .loan(let loan) = ledger.lend(ask, to: 0, among: 1, mayRecall: false, at: moment) else { return nil }
      return loan.count
    }
    #expect(lent == [1, 0, 1])
  }
}
