import Primitives
import Testing

@testable import HTTP2

@Suite struct FlightWindowTests {
  /// A sender without end on a line with an unbounded queue. Returns the share of the line that it uses, and the last delay in that queue.
  private func run(bytesPerSecond rate: Double, roundTrip: Double, seconds: Double) -> (use: Double, queue: Double) {
    var (window, now, freeAt, sent, answers) = (FlightWindow(), 0.0, 0.0, 0, [Double]())
    var instant: Instant { Instant.zero + .seconds(now) }
    while now < seconds {
      if window.probe(at: instant) { answers.append(max(now, freeAt) + roundTrip) }
      let count = min(window.room, 16_384)
      if count > 0 {
        window.send(count)
        (sent, freeAt) = (sent + count, max(now, freeAt) + Double(count) / rate)
      } else {
        guard !answers.isEmpty else { return (0, .infinity) }
        now = answers.removeFirst()
        window.acknowledge(at: instant)
      }
    }
    return (Double(sent) / rate / max(now, freeAt), freeAt - now)
  }

  @Test(arguments: [(250e3, 0.08), (250e3, 0.002), (2.5e6, 0.03), (25e6, 0.08), (2.5e6, 0.6)])
  func `it fills a line and keeps its queue short`(rate: Double, roundTrip: Double) {
    let (use, queue) = run(bytesPerSecond: rate, roundTrip: roundTrip, seconds: 65)
    #expect(use > 0.85 && queue < 2.5 * roundTrip + 0.16, "\(use) \(queue)")
  }
}
