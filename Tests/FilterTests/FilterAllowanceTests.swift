import Primitives
import Testing

@testable import Proxy

@Suite struct FilterAllowanceTests {
  private let start = Instant.zero + .seconds(1)

  @Test func `an overrun restrains for a time that further ones do not prolong`() {
    var allowance = FilterAllowance()
    #expect(allowance.share(at: start, bytes: 0) == 1)
    allowance.overran(at: start)
    allowance.overran(at: start + .seconds(299))
    #expect(allowance.share(at: start + .seconds(299), bytes: 0) == 0.01)
    #expect(allowance.share(at: start + .seconds(299), bytes: 1 << 20) == 1)
    #expect(allowance.share(at: start + .seconds(300), bytes: 0) == 1)
  }

  @Test func `work on a body justifies none without one`() {
    var allowance = FilterAllowance()
    allowance.overran(at: start)
    allowance.finished(using: 0.5, bytes: 500_000)
    #expect(allowance.share(at: start, bytes: 0) == 0.01)
    allowance.finished(using: 0.125, bytes: 0)
    #expect(allowance.share(at: start, bytes: 0) == 0.25)
  }
}
