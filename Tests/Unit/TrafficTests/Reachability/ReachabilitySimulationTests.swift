import Primitives
import Simulation
import Testing

@testable import Traffic

/// One connection to a peer, with both cores wired as in the proxy, over a line that loses and delays packets.
private struct Line {
  private enum Event {
    case call
    case check(Instant)
    case transmit(backoff: Duration)
    case answer
    case peer(PeerReachability.Input)
  }

  var roundTrip: Duration = .milliseconds(1)
  var loss = 0.0
  /// When nothing passes, and when this node gets no CPU.
  var cut: Range<Duration> = .zero ..< .zero
  var standstill: Range<Duration> = .zero ..< .zero

  private(set) var calls = 0
  /// Calls that would have been sent to another endpoint.
  private(set) var moved = 0
  private(set) var probes = 0
  private(set) var firstVerdicts: [Reach: Duration] = [:]
  private(set) var peer = PeerReachability()

  private var connection = ConnectionReach(connectingAt: .zero, toleratesPings: true)
  private var queue = EventQueue<Event>()
  private var random: SeededGenerator
  private var (now, heardAt) = (Instant.zero, Instant.zero)
  private var checkAt: Instant?
  private var waiting = 0
  private var isTransmitting = false

  init(seed: UInt64) { random = SeededGenerator(seed: seed) }

  mutating func run(for duration: Duration) {
    connection.hear()
    plan(.milliseconds(100))
    schedule(.call, after: .zero)
    while let (time, event) = queue.popFirst(), time - .zero < duration {
      now = standstill.contains(time - .zero) ? .zero + standstill.upperBound : time
      handle(event)
    }
  }

  private mutating func handle(_ event: Event) {
    switch event {
    case .call:
      schedule(.call, after: random.duration(in: .zero...(.milliseconds(100))))
      calls += 1
      guard peer.reach == .reached else { return }
      waiting += 1
      if let delay = connection.noteCall(at: now) { plan(delay) }
      send()
    case .check(let due): if due == checkAt { check() }
    case .transmit(let backoff):
      if passes() { schedule(.answer, after: roundTrip) } else { schedule(.transmit(backoff: backoff * 2), after: backoff) }
    case .answer:
      (heardAt, waiting, isTransmitting) = (now, 0, false)
      connection.hear()
      feed(.traffic)
    case .peer(let input): feed(input)
    }
  }

  private mutating func check() {
    guard isTransmitting else {
      connection.rest()
      return plan(nil)
    }
    let line = ConnectionReach.Line(roundTrip: roundTrip)
    let verdict = connection.check(at: now, heardAt: heardAt, isAwaited: true, patience: { .seconds(15) }, line: { line })
    plan(verdict.again)
    if verdict.sendsPing { send() }
    if verdict.isLate { feed(.doubt(roundTrip: roundTrip)) }
    guard verdict.reach != .reached else { return }
    firstVerdicts[verdict.reach] = firstVerdicts[verdict.reach] ?? now - .zero
    moved += exchange(&waiting, with: 0)
  }

  private mutating func feed(_ input: PeerReachability.Input) {
    let before = peer
    if peer.handle(input, at: now) {
      probes += 1
      if passes(), passes() { schedule(.peer(.probeAnswered(roundTrip: roundTrip)), after: roundTrip * 2) }
    }
    if let due = peer.nextDeadline, due != before.nextDeadline { schedule(.peer(.tick), after: due - now) }
    guard peer.reach != before.reach else { return }
    connection.follow(peer.reach, isNewProcess: false, at: now)
    plan(.zero)
  }

  /// What follows a lost segment waits for its retransmission, which TCP delays ever longer.
  private mutating func send() {
    if !exchange(&isTransmitting, with: true) { handle(.transmit(backoff: roundTrip + .milliseconds(200))) }
  }

  private mutating func passes() -> Bool {
    !cut.contains(now - .zero) && Double.random(in: 0..<1, using: &random) < (1 - loss) * (1 - loss)
  }

  private mutating func plan(_ delay: Duration?) {
    checkAt = delay.map { now + $0 }
    if let checkAt, let delay { schedule(.check(checkAt), after: delay) }
  }

  private mutating func schedule(_ event: Event, after delay: Duration) { queue.add(event, at: now + delay) }
}

@Suite struct ReachabilitySimulationTests {
  private func lines(for seconds: Int, _ change: (inout Line) -> Void) -> [Line] {
    (UInt64(0)..<10).map { seed in
      var line = Line(seed: seed)
      change(&line)
      line.run(for: .seconds(seconds))
      return line
    }
  }

  @Test func `calls leave a lost host within half a second, and its connections end after fifteen`() throws {
    for line in lines(for: 30, { $0.cut = .seconds(2) ..< .seconds(60) }) {
      #expect(try #require(line.firstVerdicts[.silent]) < .milliseconds(2_600))
      #expect((Duration.seconds(17) ..< .seconds(18)).contains(try #require(line.firstVerdicts[.lost])))
      #expect(line.peer.reach == .lost)
    }
  }

  @Test(arguments: [4, 7, 10]) func `a gap ends no connection, and a probe brings the peer back`(seconds: Int) throws {
    for line in lines(for: 40, { $0.cut = .seconds(2) ..< .seconds(2 + seconds) }) {
      #expect(line.firstVerdicts[.lost] == nil)
      #expect(try #require(line.peer.returnedAt) - .zero - line.cut.upperBound < .milliseconds(500))
    }
  }

  @Test(arguments: [1, 200, 600]) func `a line that answers is not probed, however long it is`(milliseconds: Int) {
    for line in lines(for: 30, { $0.roundTrip = .milliseconds(milliseconds) }) { #expect(line.probes == 0 && line.moved == 0) }
  }

  @Test func `a tenth of the round trips lost moves less than one call in a hundred`() {
    let all = lines(for: 120) { $0.loss = 0.05 }
    #expect(all.allSatisfy { $0.probes > 0 && $0.firstVerdicts[.lost] == nil })
    #expect(all.map(\.moved).reduce(0, +) * 100 < all.map(\.calls).reduce(0, +))
  }

  @Test(arguments: [false, true]) func `gossip overrules failed probes only for a new process`(isNewProcess: Bool) {
    var peer = PeerReachability()
    _ = peer.handle(.doubt(roundTrip: .zero), at: .zero)
    _ = peer.handle(.gossip(isLive: false, isNewProcess: false), at: .zero + .seconds(1))
    let probes = peer.handle(.gossip(isLive: true, isNewProcess: isNewProcess), at: .zero + .seconds(8))
    #expect(probes != isNewProcess && peer.reach == (isNewProcess ? .reached : .silent))
    _ = peer.handle(.probeAnswered(roundTrip: .zero), at: .zero + .seconds(8))
    #expect(peer.reach == .reached)
  }

  @Test func `gossip alone brings back a peer that was never probed`() {
    var peer = PeerReachability()
    _ = peer.handle(.gossip(isLive: false, isNewProcess: false), at: .zero)
    _ = peer.handle(.gossip(isLive: true, isNewProcess: false), at: .zero + .seconds(8))
    #expect(peer.reach == .reached)
  }

  @Test func `a node that stood still does not blame its peer`() {
    let all = lines(for: 40) {
      $0.roundTrip = .milliseconds(300)
      $0.standstill = .seconds(2) ..< .seconds(30)
    }
    for line in all { #expect(line.firstVerdicts.isEmpty && line.peer.returnedAt == nil) }
  }
}
