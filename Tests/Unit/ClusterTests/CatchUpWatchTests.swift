import Consensus
import Primitives
import Testing

@testable import Cluster

@Suite struct CatchUpWatchTests {
  @Test func `a leader that sends copies no longer keeps the node from pulling`() {
    var watch = CatchUpWatch()
    var now: Instant = .zero + .seconds(100)
    #expect(!watch.isUnderWay(at: now))
    for copies in 1...5 {
      now = now + .seconds(1)
      watch.noteLargeMessage(in: Term(1), at: now)
      watch.noteRepeat()
      #expect(watch.isUnderWay(at: now) == (copies < 3))
    }
    watch.noteLargeMessage(in: Term(2), at: now)
    #expect(watch.isUnderWay(at: now))
    #expect(!watch.isUnderWay(at: now + ClusterLimits.catchUpPause))
  }
}
