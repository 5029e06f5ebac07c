import Primitives
import SnapshotModel
import Testing

@testable import Traffic

/// An end of a connection on which no call waits: an idle tunnel, or any connection at the server's node.
private struct QuietEnd {
  var patience: (Duration) -> Duration = { _ in .seconds(15) }
  /// When the kernel has no answer to its keepalives.
  var cut: Range<Duration> = .zero ..< .zero
  var answersPings = true
  var peerStates: [(at: Duration, reach: Reach, isNewProcess: Bool)] = []
  private(set) var pings = 0

  /// Returns when the connection is given up.
  mutating func run() -> Duration? {
    var connection = ConnectionReach(connectingAt: .zero, toleratesPings: true)
    connection.hear()
    var (time, heardAt) = (Duration.zero, Instant.zero)
    var isPingUnderWay = false
    while time < .seconds(400) {
      if let state = peerStates.first, state.at <= time {
        connection.follow(state.reach, isNewProcess: state.isNewProcess, at: .zero + time)
        peerStates.removeFirst()
      }
      let silence: Duration? = cut.contains(time) ? time - cut.lowerBound : nil
      let line = ConnectionReach.Line(
        roundTrip: .milliseconds(1), unansweredKeepAlives: silence.map { Int($0.inSeconds) + 1 } ?? 0,
        sinceAcknowledgement: silence ?? .zero)
      let limit = patience(time)
      let verdict = connection.check(at: .zero + time, heardAt: heardAt, isAwaited: false, patience: { limit }, line: { line })
      if verdict.reach == .lost { return time }
      if verdict.sendsPing { pings += 1 }
      if verdict.sendsPing || connection.awaitsProofOfReturn { isPingUnderWay = true }
      if answersPings, silence == nil, isPingUnderWay {
        isPingUnderWay = false
        connection.hear()
        heardAt = .zero + time
      }
      time = min(time + verdict.again, peerStates.first?.at ?? .seconds(400))
    }
    return nil
  }
}

@Suite struct QuietConnectionTests {
  private func seconds(_ change: (inout QuietEnd) -> Void) -> Double? {
    var end = QuietEnd()
    change(&end)
    return end.run()?.inSeconds
  }

  private let forever = Duration.seconds(10) ..< .seconds(999)

  @Test func `a cut that only the kernel sees ends the connection after its patience`() throws {
    #expect((25..<27).contains(try #require(seconds { $0.cut = forever })))
    let withoutOther = seconds {
      $0.cut = forever
      $0.patience = { _ in .seconds(150) }
    }
    #expect((160..<162).contains(try #require(withoutOther)))
  }

  @Test func `an instance that comes late ends the wait`() throws {
    let ended = seconds {
      $0.cut = forever
      $0.patience = { $0 < .seconds(60) ? .seconds(150) : .seconds(15) }
    }
    #expect((60..<62).contains(try #require(ended)))
  }

  @Test func `a long cut leaves no PING behind in a connection that may outlast it`() {
    var end = QuietEnd(patience: { _ in .seconds(150) }, cut: .seconds(10) ..< .seconds(130))
    end.peerStates = [(.seconds(11), .silent, false), (.seconds(26), .lost, false), (.seconds(131), .reached, false)]
    #expect(end.run() == nil && end.pings == 0)
  }

  @Test func `a frozen peer is given up by its state, and one that answers never is`() throws {
    let states: [(Duration, Reach, Bool)] = [(.seconds(11), .silent, false), (.seconds(26), .lost, false)]
    #expect(seconds { $0.peerStates = states } == nil)
    let afterGap = seconds {
      $0.peerStates = states
      $0.cut = .seconds(100) ..< .seconds(110)
    }
    #expect(afterGap == nil)
    let frozen = seconds {
      $0.peerStates = states
      $0.answersPings = false
    }
    #expect((26..<29).contains(try #require(frozen)))
  }

  @Test func `a restarted host ends the connection, though its firewall swallows the reset`() throws {
    let ended = seconds {
      $0.cut = forever
      $0.patience = { _ in .seconds(150) }
      $0.peerStates = [(.seconds(11), .silent, false), (.seconds(20), .reached, true)]
    }
    #expect((24..<26).contains(try #require(ended)))
  }

  @Test func `keepalive settings shorten the patience, and only pings lengthen it`() {
    func patience(
      _ cargo: Patience.Cargo, hasOther: Bool = false, pings: HTTP2KeepAlive? = nil, keepAlive: TCPKeepAlive? = nil
    ) -> [Double] {
      let patience = Patience(for: cargo, hasOtherEndpoint: hasOther, pings: pings, keepAlive: keepAlive)
      return [patience.present.inSeconds, patience.withOtherInstance.inSeconds]
    }
    #expect(patience(.requests) == [15, 15] && patience(.tunnelsToService, hasOther: true) == [15, 15])
    #expect(patience(.tunnelsToService) == [150, 15] && patience(.tunnelsToPart) == [150, 150])
    #expect(
      patience(.tunnelsToService, keepAlive: TCPKeepAlive(time: .seconds(5), interval: .seconds(1), probes: 3)) == [8, 8])
    #expect(patience(.tunnelsToService, keepAlive: TCPKeepAlive(time: .seconds(2), probes: 0)) == [150, 15])
    let pings = HTTP2KeepAlive(interval: .seconds(30), timeout: .seconds(120))
    #expect(patience(.tunnelsToService, hasOther: true, pings: pings) == [150, 150])
  }
}
