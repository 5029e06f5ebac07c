import Primitives
import Testing

@testable import Traffic

/// The server's end of a connection whose data meets cuts, with a kernel that doubles its pauses. Times are in seconds.
private struct BusyEnd: CustomStringConvertible {
  private static let step = 0.05

  var cuts: [Range<Double>] = []
  /// When gossip calls the peer dead.
  var deaths: [Range<Double>] = []
  let firstWrite: Double
  let roundTrip: Double
  let firstPause: Double
  let pauseMax: Double

  /// Linux bounds its pauses at 3 s since 6.15, and at 120 s before.
  init(seed: UInt64, pauseMax: Double) {
    var random = SeededGenerator(seed: seed)
    firstWrite = Double.random(in: 0..<5, using: &random)
    roundTrip = Double.random(in: 0..<0.3, using: &random)
    // The kernel adds four times the variance of the round trips.
    firstPause = 0.2 + roundTrip * Double.random(in: 1..<5, using: &random)
    self.pauseMax = pauseMax
  }

  var description: String { "written at \(firstWrite), round trip \(roundTrip), first pause \(firstPause)" }

  /// How long after the write the connection is given up; nil if a retransmission gets through.
  var end: Double? {
    var connection = ConnectionReach(connectingAt: .zero, toleratesPings: true)
    connection.hear()
    var (triedAt, pause, retransmissions, checkAt) = (firstWrite, firstPause, 0, 0.0)
    for time in stride(from: firstWrite, to: 150, by: Self.step) {
      // A check that came a step late would count as a stall of the node, and delay the end.
      let checkTime = min(time, max(checkAt, time - Self.step))
      let now = Instant.zero + .seconds(checkTime)
      if time >= triedAt + pause { (triedAt, pause, retransmissions) = (time, min(pause * 2, pauseMax), retransmissions + 1) }
      if time >= triedAt + roundTrip, !cuts.contains(where: { $0.contains(triedAt) }) { return nil }
      let silence = deaths.first { $0.contains(time) }.map { time - $0.lowerBound }
      let reach: Reach = silence.map { $0 < 15 ? .silent : .lost } ?? .reached
      guard reach != connection.peer || time >= checkAt else { continue }
      if reach != connection.peer { connection.follow(reach, isNewProcess: false, at: now) }
      let line = ConnectionReach.Line(
        roundTrip: .seconds(roundTrip), sinceRetransmission: retransmissions > 0 ? .seconds(time - triedAt) : nil,
        sinceAcknowledgement: .seconds(time - firstWrite))
      let verdict = connection.check(at: now, heardAt: .zero, isAwaited: false, patience: { .seconds(15) }, line: { line })
      if verdict.reach == .lost { return time - firstWrite }
      checkAt = checkTime + verdict.again.inSeconds
    }
    return .infinity
  }
}

@Suite struct RetransmissionTests {
  private func ends(pauseMax: Double, cuts: [Range<Double>], deaths: [Range<Double>] = []) -> [BusyEnd] {
    (UInt64(0)..<100).map { seed in
      var end = BusyEnd(seed: seed, pauseMax: pauseMax)
      end.cuts = cuts
      end.deaths = deaths
      return end
    }
  }

  @Test(arguments: [3.0, 120], [[], [1.2..<10.2]])
  func `the longest gap ends no connection, whether or not gossip sees it`(pauseMax: Double, deaths: [Range<Double>]) {
    for busy in ends(pauseMax: pauseMax, cuts: [0..<10], deaths: deaths) { #expect(busy.end == nil, "\(busy)") }
  }

  @Test(arguments: [3.0, 120]) func `a second gap ends no connection that has not yet resumed from the first`(pauseMax: Double)
  {
    for busy in ends(pauseMax: pauseMax, cuts: [0..<10, 13..<23], deaths: [1..<10.2, 14..<23.2]) {
      #expect(busy.end == nil, "\(busy)")
    }
  }

  @Test func `a longer round trip does not delay the end of a connection to a lost host`() throws {
    for busy in ends(pauseMax: 3, cuts: [0..<999]) { #expect((15..<21).contains(try #require(busy.end)), "\(busy)") }
  }

  @Test func `gossip that calls the peer back every ten seconds delays the end by one round at most`() throws {
    let deaths = stride(from: 4.0, to: 150, by: 10).map { $0..<$0 + 4 }
    for busy in ends(pauseMax: 3, cuts: [0..<999], deaths: deaths) { #expect(try #require(busy.end) < 21 + 10, "\(busy)") }
  }

  @Test(arguments: [1.0, 2, 3, 4, 5], [1.0, 5, 9])
  func `however fast gossip changes its verdict, it adds at most one gap and one try`(alive: Double, dead: Double) throws {
    let deaths = stride(from: 4.0, to: 150, by: alive + dead).map { $0..<$0 + dead }
    let (usualEnd, gap, failedTry) = (21.0, 10.0, 3.0 + 1)
    for busy in ends(pauseMax: 3, cuts: [0..<999], deaths: deaths) {
      #expect(try #require(busy.end) < usualEnd + gap + failedTry, "\(busy)")
    }
  }
}
