import Primitives
import Testing

@testable import Cluster

@Suite struct CatchUpWatchTests {
  @Test func `a large message keeps the node from pulling for a while`() {
    var watch = CatchUpWatch()
    let now: Instant = .zero + .seconds(100)
    #expect(!watch.isUnderWay(at: now))
    watch.noteLargeMessage(at: now)
    #expect(watch.isUnderWay(at: now))
    #expect(!watch.isUnderWay(at: now + ClusterLimits.catchUpPause))
  }
}
