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
      watch.noteOutcome(isRepeat: true)
      #expect(watch.isUnderWay(at: now) == (copies < 3))
    }
    watch.noteLargeMessage(in: Term(2), at: now)
    #expect(watch.isUnderWay(at: now))
    #expect(!watch.isUnderWay(at: now + ClusterLimits.catchUpPause))
  }

  @Test func `a few copies now and then do not add up while the leader makes progress`() {
    var watch = CatchUpWatch()
    var now: Instant = .zero + .seconds(100)
    for isRepeat in (0..<10).flatMap({ _ in [false, true, false, true, true, false, false] }) {
      now = now + .seconds(2)
      watch.noteLargeMessage(in: Term(1), at: now)
      watch.noteOutcome(isRepeat: isRepeat)
      #expect(watch.isUnderWay(at: now))
    }
  }
}
