import Primitives
import Testing

@testable import Proxy

@Suite struct ServerIdleLimitTests {
  private let start: Instant = Instant.zero + Duration.seconds(1)

  @Test func `a prompt close counts only after the first response`() {
    #expect(ServerIdleLimit.isTimeout(closedAfter: .milliseconds(5), responses: 1))
    #expect(!ServerIdleLimit.isTimeout(closedAfter: .milliseconds(5), responses: 2))
    #expect(ServerIdleLimit.isTimeout(closedAfter: .milliseconds(300), responses: 2))
  }

  @Test func `only connections near the limit are avoided`() {
    let limit = ServerIdleLimit(closedAfter: .seconds(1), at: start)
    #expect(!limit.isNear(after: .milliseconds(800)))
    #expect(limit.isNear(after: .milliseconds(950)))
    #expect(!limit.isDisproved(byOpenFor: .milliseconds(1_900)))
  }

  @Test func `a restart leaves the timeout that was known before`() {
    var limit = ServerIdleLimit(closedAfter: .seconds(5), at: start)
    limit.noteClose(after: .milliseconds(5), at: start)
    #expect(limit.isNear(after: .zero))
    #expect(limit.isDisproved(byOpenFor: .milliseconds(110)))
    let remaining: [ServerIdleLimit?] = [limit.corrected(byOpenFor: .milliseconds(110)), limit.afterStop]
    for one in remaining {
      #expect(one?.isNear(after: .seconds(4)) == false)
      #expect(one?.isNear(after: .seconds(5)) == true)
    }
  }

  @Test func `a restart alone leaves nothing`() {
    let limit = ServerIdleLimit(closedAfter: .milliseconds(5), at: start)
    #expect(limit.corrected(byOpenFor: .milliseconds(110)) == nil)
    #expect(limit.afterStop == nil)
  }

  @Test func `a limit expires unless a close agrees with it`() {
    let halfway: Instant = start + ProxyLimits.closingTimeKnownFor / 2
    let late: Instant = start + (ProxyLimits.closingTimeKnownFor + Duration.seconds(1))
    var limit = ServerIdleLimit(closedAfter: .seconds(1), at: start)
    limit.noteClose(after: .seconds(5), at: halfway)
    #expect(limit.hasExpired(at: late))
    limit.noteClose(after: .seconds(1), at: halfway)
    #expect(!limit.hasExpired(at: late))
  }
}
