import Primitives
import SnapshotModel
import Testing

@testable import Proxy

@Suite struct SilenceWatchTests {
  private enum Peer { case application, site }
  private enum Event { case request, heard, pathChange }

  /// Drives a watch as a connection does, in milliseconds. Somebody waits from the first request on.
  private func run(
    _ peer: Peer, keepAlive: HTTP2KeepAlive? = nil, isAwaited: Bool = true, _ events: [Int: Event]
  ) -> (pings: [Int], missedAt: Int?, isKeepAlive: Bool) {
    var watch = SilenceWatch(isToSite: peer == .site, keepAlive: keepAlive, at: .zero)
    var (pings, timer, hasRequest) = ([Int](), Instant.zero, false)
    for time in stride(from: 0, through: 100_000, by: 10) {
      let now = Instant.zero + .milliseconds(time)
      if events[time] == .heard { watch.hear(at: now) }
      if events[time] == .request { hasRequest = true }
      let isRequest = events[time] == .request && watch.needsLook(at: now)
      guard
        let cause: SilenceWatch.Cause = events[time] == .pathChange
          ? .pathChange : isRequest ? .request : now >= timer ? .timer : nil
      else { continue }
      let (sendsPing, again) = watch.look(at: now, for: cause, isAwaited: hasRequest && isAwaited)
      if let ping = watch.missed(at: now) { return (pings, time, ping.isKeepAlive) }
      if sendsPing { pings.append(time) }
      timer = again.map { now + $0 } ?? .distantFuture
    }
    return (pings, nil, false)
  }

  @Test func `an application gets only the operator's pings`() {
    #expect(run(.application, [11_000: .request, 60_000: .request]) == ([], nil, false))
    let written = HTTP2KeepAlive(interval: .seconds(20), timeout: .seconds(7))
    #expect(run(.application, keepAlive: written, [11_000: .request]) == ([20_000], 27_000, true))
  }

  @Test func `an operator's keepalive replaces the rule for sites`() {
    let written = HTTP2KeepAlive(interval: .seconds(20), timeout: .seconds(7))
    #expect(run(.site, keepAlive: written, isAwaited: false, [100: .request, 200: .pathChange]) == ([20_000], 27_000, true))
  }

  @Test func `a call to another site waits for the news of the borders`() {
    #expect(run(.site, [100: .request]) == ([2000], 32_000, false))
    #expect(run(.site, [100: .request, 3100: .pathChange]).missedAt == 3100)
  }

  @Test func `a ping that was answered does not delay the next failover`() {
    #expect(run(.site, [5000: .request, 5080: .heard, 6000: .request, 6080: .heard, 9180: .pathChange]).missedAt == 9180)
  }

  @Test(arguments: stride(from: 300, through: 9000, by: 170).map(\.self))
  func `a slow call gives up after three seconds of silence, if the borders have news by then`(lastHeard: Int) {
    var events: [Int: Event] = [100: .request, 200: .pathChange, 280: .heard, lastHeard: .heard, lastHeard + 2500: .pathChange]
    for time in stride(from: 2360, to: lastHeard, by: 2080) { events[time] = .heard }
    #expect(run(.site, events).missedAt == lastHeard + 3000)
  }

  @Test func `earlier news does not make a later pause a failure`() {
    #expect(run(.site, [100: .request, 200: .pathChange, 280: .heard]).missedAt == 32_280)
  }

  @Test func `a ping that news brings about has a second`() {
    let written = HTTP2KeepAlive(interval: .seconds(20), timeout: .seconds(7))
    #expect(run(.site, keepAlive: written, [100: .request, 9000: .pathChange]) == ([9000], 10_000, false))
  }
}
