import Primitives
import Testing

@testable import Consensus

struct HealthTests {
  /// The health poll of n1, which leads three voters.
  private struct Leader {
    var bench: RaftBench = RaftBench()
    var state: ControlState = ControlState()
    var core: HealthPoll = HealthPoll(at: .zero)
    var effects: [HealthPoll.Effect] = []
    var fault: StorageFault?

    init() throws {
      bench.elect("n1")
      for entry in bench.applied("n1") { _ = try state.apply(entry) }
    }

    var report: MemberReport { MemberReport(head: state.head, revisionServed: 0, sync: .zero, fault: nil) }
    var health: ClusterHealth { core.health(in: situation, at: bench.now) }
    private var situation: HealthPoll.Situation {
      var situation = HealthPoll.Situation(
        raft: bench["n1"].status, state: state, recent: RecentEntries(after: state.head), report: report,
        live: [name("n2"), name("n3")])
      situation.report.fault = fault
      situation.logCoversState = bench["n1"].covers(state.applied)
      return situation
    }

    /// Takes the poll's next turn, and returns the times without a commit that it announces.
    mutating func announcedAges() -> [Duration] {
      effects = []
      core.handle(.tick, in: situation, at: bench.now, into: &effects)
      return effects.compactMap { if case .send(.call(_, let age), _) = $0 { age } else { nil } }
    }

    /// A voter without a report is cut off, and asks the other one.
    mutating func run(seconds: Int, _ reports: [String: MemberReport], isRaftCutOffToo: Bool = true) {
      let cutOff = ["n2", "n3"].filter { reports[$0] == nil }.map(name)
      for _ in 0..<seconds {
        bench.now = bench.now + .seconds(1)
        bench.feed("n1", .tick)
        bench.deliver(dropping: { isRaftCutOffToo && cutOff.contains($1) })
        core.handle(.tick, in: situation, at: bench.now, into: &effects)
        for (peer, report) in reports {
          let answer = HealthPollMessage.Answer(report: report, leader: nil, askers: cutOff, copies: [])
          core.handle(.received(.answer(answer), from: name(peer)), in: situation, at: bench.now, into: &effects)
        }
      }
    }
  }

  private func time(_ seconds: Int) -> Instant { .zero + .seconds(seconds) }

  @Test func `a voter with another hash is told so, and is reported while it keeps it`() throws {
    var leader = try Leader()
    var other = leader.report
    other.head = CatchUpMessage.Head(index: other.head.index, digest: .zero)
    leader.run(seconds: 10, ["n2": leader.report, "n3": other])
    #expect(leader.effects.contains(.send(.diverged(other.head), to: [name("n3")])))
    #expect(leader.health.pollResult.members.map(\.trouble) == [.diverged, nil, nil])
    for case .send(let message, _) in leader.effects { #expect(try HealthPollMessage(decoding: message.encoded()) == message) }
  }

  @Test func `a member that catches up slowly is named until it has, and one that keeps pace never`() throws {
    var leader = try Leader()
    func serving(_ revision: UInt64) -> MemberReport {
      MemberReport(head: leader.state.head, revisionServed: revision, sync: .zero, fault: nil)
    }
    for second in UInt64(1)...30 {
      leader.state.revision = LogIndex(100 + second)
      let reports = ["n2": serving(99 + second), "n3": serving(second * 4)]
      leader.run(seconds: 1, reports)
      #expect(leader.health.pollResult[name("n2")]?.trouble == nil)
      if second > 12 { #expect(leader.health.pollResult[name("n3")]?.trouble == .lagging) }
    }
    let reports = ["n2": serving(130), "n3": serving(130)]
    leader.run(seconds: 2, reports)
    #expect(leader.health.pollResult[name("n3")]?.trouble == nil)
  }

  @Test func `a leader hands over once to the voter that reaches all`() throws {
    var leader = try Leader()
    leader.run(seconds: 20, ["n2": leader.report])
    #expect(leader.health.pollResult[name("n3")]?.trouble == .cutOff && leader.health.outage == nil)
    #expect(leader.effects.count { $0 == .transferLeadership(to: name("n2")) } == 1)
  }

  /// The polls wait behind the entries that the voter has missed.
  @Test func `a leader does not hand over for a voter that catches up over a slow line`() throws {
    var leader = try Leader()
    leader.run(seconds: 20, ["n2": leader.report], isRaftCutOffToo: false)
    #expect(!leader.effects.contains(.transferLeadership(to: name("n2"))))
  }

  @Test func `a leader whose disk has stalled hands over`() throws {
    var leader = try Leader()
    leader.fault = .stalled(.seconds(4))
    leader.run(seconds: 2, ["n3": leader.report])
    #expect(leader.effects.last == .transferLeadership(to: name("n3")))
  }

  @Test func `one silent voter and one stalled disk are an outage, although a majority answers heartbeats`() throws {
    var leader = try Leader()
    var stalled = leader.report
    stalled.waiting = .seconds(6)
    leader.run(seconds: 7, ["n2": stalled])
    #expect(leader.health.outage != nil)
    leader.run(seconds: 2, ["n2": leader.report])
    #expect(leader.health.outage == nil)
  }

  @Test func `a leader that wakes from a pause announces no outage before its voters could answer`() throws {
    var leader = try Leader()
    leader.run(seconds: 1, ["n2": leader.report, "n3": leader.report])
    leader.bench.now = leader.bench.now + .milliseconds(5_900)
    #expect(leader.announcedAges().isEmpty)
    #expect(leader.core.nextDeadline == leader.bench.now + HealthLimits.firstCallInterval)
  }

  @Test func `a leader whose log has another entry at the index of its state replaces the log`() throws {
    var leader = try Leader()
    leader.state.applied = position(1, 0)
    leader.run(seconds: 1, ["n2": leader.report])
    #expect(leader.effects.contains(.takeState(of: name("n1"))))
  }

  @Test func `a disk is slow after four slow syncs, stalled while one hangs, and well after a quick one`() {
    var watch = DiskWatch()
    for second in 0..<4 {
      #expect(watch.fault(at: time(second)) == nil)
      watch.began(at: time(second))
      watch.ended(after: .seconds(1), at: time(second + 1))
    }
    #expect(watch.fault(at: time(4)) == .slow(.seconds(1)))
    watch.began(at: time(4))
    #expect(watch.fault(at: time(9)) == .stalled(.seconds(5)))
    watch.ended(after: .milliseconds(1), at: time(9))
    #expect(watch.fault(at: time(9)) == nil)
    #expect(watch.isProbeDue(isVoter: true, at: time(11)) && !watch.isProbeDue(isVoter: false, at: time(11)))
  }

  @Test func `failed elections double the timeout, and a commit resets it`() {
    var bench = RaftBench()
    for term: UInt64 in 1...4 { bench.receive("n1", .voteReply(granted: false), term: term, from: "n2") }
    #expect(bench["n1"].electionTimeout.lowerBound == .milliseconds(1_600))
    bench.elect("n1")
    #expect(bench["n1"].electionTimeout == RaftSettings().electionTimeout)
  }

  @Test func `the refusal of a copy outlasts a link to the original, and ends when it is not repeated`() {
    var refusals = Refusals()
    let copy = Refusal(of: name("n2"), at: "b", .copy, reason: "")
    refusals.note(copy, at: .zero)
    refusals.note(Refusal(of: name("n2"), at: "a", .noMember, reason: ""), at: .zero)
    refusals.linked(name("n2"), at: ["a"])
    #expect([1, 6, 30].map { refusals.lasting(at: time($0)) } == [[], [copy], []])
    #expect(["a", "b"].map { refusals.bars(name("n2"), at: $0, now: time(1)) } == [false, true])
  }

  @Test func `a process that was displaced takes its name back for good, whatever the incarnations`() {
    var claim = NameClaim()
    claim.grant(to: 5)
    #expect(!claim.yields(to: 9, isAtHoldersAddress: false) && claim.yields(to: 1, isAtHoldersAddress: true))
    claim.grant(to: 9)
    #expect(claim.yields(to: 5, isAtHoldersAddress: false))
    claim.grant(to: 5)
    #expect(!claim.yields(to: 9, isAtHoldersAddress: true))
  }
}
