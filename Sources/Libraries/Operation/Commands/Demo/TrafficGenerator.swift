import Synchronization

/// Opens the product page at a steady rate through the gateways in turn, and counts what it saw.
final class TrafficGenerator: Sendable {
  struct Sample: Sendable {
    var at: ContinuousClock.Instant
    var status: Int?
    var reviews: ReviewsSeen
    var elapsed: Duration
    var succeeded: Bool { status == 200 && reviews != .unknown }
  }

  struct Counts: Sendable {
    var sent: Int = 0
    var failed: Int = 0
    /// Pages that came without their details, reviews or ratings.
    var incomplete: Int = 0

    func since(_ earlier: Counts) -> Counts {
      Counts(sent: sent - earlier.sent, failed: failed - earlier.failed, incomplete: incomplete - earlier.incomplete)
    }
  }

  private struct State {
    var samples: [Sample] = []
    var counts = Counts()
    var stopping = false
  }
  private let state = Mutex(State())
  private let threads: Mutex<[BackgroundThread]> = Mutex([])

  /// Starts `rate` requests a second over `clients` threads; each client keeps its own schedule, so a slow answer
  /// delays only its own next request.
  init(gateways: [String], port: UInt16, rate: Double, clients: Int) {
    let interval = Duration.seconds(Double(clients) / rate)
    let start = ContinuousClock.now
    let started = (0..<clients).map { client in
      BackgroundThread { [self] in
        var next = start + interval * (Double(client) / Double(clients))
        var turn = client
        while !state.withLock({ $0.stopping }) {
          sleepUntil(next)
          // After a slow answer, the client makes up for at most one interval, so that no burst follows.
          next = max(next + interval, .now - interval)
          record(Self.open(gateways.map { PageClient(address: $0, port: port) }, startingAt: turn))
          turn += 1
        }
      }
    }
    threads.withLock { $0 = started }
  }

  /// Requests the page from one gateway, and tries the next if the connection fails, like a browser with several addresses.
  private static func open(_ gateways: [PageClient], startingAt turn: Int) -> PageAnswer? {
    for offset in gateways.indices {
      switch gateways[(turn + offset) % gateways.count].attempt("GET", "/productpage") {
      case .answered(let answer): return answer
      case .notConnected: continue
      case .broken: return nil
      }
    }
    return nil
  }

  private func record(_ answer: PageAnswer?) {
    let sample = Sample(
      at: .now, status: answer?.status, reviews: answer?.reviews ?? .unknown, elapsed: answer?.elapsed ?? .zero)
    state.withLock { state in
      state.counts.sent += 1
      if !sample.succeeded { state.counts.failed += 1 } else if answer?.isComplete == false { state.counts.incomplete += 1 }
      state.samples.append(sample)
      if state.samples.count > CommandLineLimits.trafficSamplesMax {
        state.samples.removeFirst(CommandLineLimits.trafficSamplesMax / 2)
      }
    }
  }

  func stop() {
    state.withLock { $0.stopping = true }
    for thread in threads.withLock({ $0 }) { thread.join() }
  }

  var counts: Counts { state.withLock { $0.counts } }

  /// Requests that ended after `instant`.
  func samples(since instant: ContinuousClock.Instant) -> [Sample] {
    state.withLock { $0.samples.filter { $0.at >= instant } }
  }

  private func sleepUntil(_ instant: ContinuousClock.Instant) {
    while true {
      let left = ContinuousClock.now.duration(to: instant)
      guard left > .zero, !state.withLock({ $0.stopping }) else { return }
      pause(min(left, .milliseconds(100)))
    }
  }
}
