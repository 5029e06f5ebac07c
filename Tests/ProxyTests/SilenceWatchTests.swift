import Primitives
import SnapshotModel
import Testing

@testable import Proxy

@Suite struct SilenceWatchTests {
  private enum Event { case request, heard, retired }

  /// Drives a watch as a connection does, in milliseconds. Somebody waits from the first request on.
  private func run(
    _ peer: SilenceWatch.Peer, keepAlive: HTTP2KeepAlive? = nil, isAwaited: Bool = true, _ events: [Int: Event]
  ) -> (pings: [Int], missedAt: Int?, isKeepAlive: Bool) {
    var watch = SilenceWatch(of: peer, keepAlive: keepAlive, at: .zero)
    var (pings, timer, hasRequest) = ([Int](), Instant.zero, false)
    for time in stride(from: 0, through: 100_000, by: 10) {
      let now = Instant.zero + .milliseconds(time)
      switch events[time] {
      case .request: hasRequest = true
      case .heard: watch.hear(at: now)
      case .retired:
        watch.retire()
        timer = now
      case nil: break
      }
      if now >= timer, let ping = watch.missed(at: now) { return (pings, time, ping.isKeepAlive) }
      let withRequest = events[time] == .request && watch.needsLook(at: now)
      guard withRequest || now >= timer else { continue }
      let (sendsPing, again) = watch.look(at: now, isAwaited: hasRequest && isAwaited, withRequest: withRequest)
      if sendsPing { pings.append(time) }
      timer = again.map { now + $0 } ?? .distantFuture
    }
    return (pings, nil, false)
  }

  @Test func `an application gets a ping only with a request after a long silence`() {
    #expect(run(.application, [9000: .request]).pings == [])
    #expect(run(.application, [11_000: .request]) == ([11_000], 16_000, false))
    #expect(run(.application, [11_000: .request, 11_010: .heard]) == ([11_000], nil, false))
  }

  @Test func `a node that somebody waits for may be silent for five seconds`() {
    #expect(run(.node, [:]).pings == [])
    #expect(run(.node, [100: .request, 500: .heard]) == ([2500], 5500, false))
    #expect(run(.node, [60_000: .request]) == ([60_000], 63_000, false))
  }

  @Test func `an operator's keepalive replaces the rule for nodes`() {
    let written = HTTP2KeepAlive(interval: .seconds(20), timeout: .seconds(7))
    #expect(run(.node, keepAlive: written, [100: .request]) == ([20_000], 27_000, true))
    #expect(run(.site, keepAlive: written, isAwaited: false, [100: .request, 200: .retired]) == ([20_000], 27_000, true))
  }

  @Test func `a call to another site waits for the news of the borders`() {
    #expect(run(.site, [100: .request]) == ([2000], 32_000, false))
    #expect(run(.site, [100: .request, 3100: .retired]).missedAt == 3100)
  }

  @Test func `a ping that was answered does not delay the next failover`() {
    #expect(run(.site, [5000: .request, 5080: .heard, 6000: .request, 6080: .heard, 9180: .retired]).missedAt == 9180)
  }

  @Test(arguments: stride(from: 210, through: 9000, by: 170).map(\.self))
  func `a retired connection to a site gives up three seconds after the last bytes`(lastHeard: Int) {
    var events: [Int: Event] = [100: .request, 200: .retired, lastHeard: .heard]
    for time in stride(from: 1280, to: lastHeard, by: 1080) { events[time] = .heard }
    #expect(run(.site, events).missedAt == lastHeard + 3000)
  }

  @Test func `a slow answer has a second to show that its line works`() {
    let events: [Int: Event] = [5000: .request, 5080: .heard, 20_000: .retired]
    #expect(run(.site, events) == ([5000, 20_000], 21_000, false))
  }
}
