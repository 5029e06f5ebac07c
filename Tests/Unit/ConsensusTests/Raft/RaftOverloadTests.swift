import Consensus
import Primitives
import Testing

struct RaftOverloadTests {
  private func silent(for time: Duration, gracePeriod: Duration) -> RaftBench {
    var bench = RaftBench()
    bench.gracePeriod = gracePeriod
    bench.elect("n1")
    let end = bench.now + time
    while bench.now < end {
      bench.now = bench.now + .milliseconds(50)
      for server in ["n1", "n2", "n3"] { bench.feed(server, .tick) }
    }
    return bench
  }

  @Test(arguments: [0, 4]) func `under overload the leadership outlasts a silence, and the lease does not`(seconds: Int) {
    let bench = silent(for: .seconds(2), gracePeriod: .seconds(seconds))
    #expect(bench["n1"].isLeader == (seconds > 0))
    #expect(bench.mail.contains { $0.from == name("n2") } == (seconds == 0))
    #expect(!bench["n1"].holdsLease(at: bench.now))
  }

  @Test func `a broken link to the leader begins an election as soon as ever`() {
    var bench = silent(for: .zero, gracePeriod: .seconds(4))
    bench.feed("n2", .peerUnreachable(name("n1")))
    #expect(bench["n2"].nextDeadline <= bench.now + bench.settings.lostLeaderDelay.upperBound)
  }
}
