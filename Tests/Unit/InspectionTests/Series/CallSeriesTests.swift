import Primitives
import Testing

@testable import Inspection
@testable import Telemetry

/// What a node keeps of its calls, and what is made of it.
@Suite struct CallSeriesTests {
  private static let gateway = CallParty(.gateway, namespace: "istio-system", name: "istio-ingressgateway")
  private static let reviews = CallParty(.service, namespace: "default", name: "reviews")
  private static let call = ServiceCall(gateway, to: reviews, version: "v1")

  private static func numbers(_ requests: UInt64, failures: UInt64 = 0, bucket: Int = 3) -> CallNumbers {
    var buckets = [UInt64](repeating: 0, count: 20)
    buckets[bucket] = requests
    return CallNumbers(requests: requests, failures: failures, microseconds: requests * 7, durations: DurationCounts(buckets))
  }

  @Test func `a ledger keeps ways apart up to its limit, and counts every call`() {
    var ledger = CallLedger()
    for number in 1...UInt64(TelemetryLimits.ledgerWaysMax + 10) {
      for time in [UInt64(3_000_000), 30_000_000] {
        ledger.count(
          FlowID(index: 0), CallResult(.request, status: 200), nanoseconds: time, at: .zero + .seconds(1), wayKey: number
        ) {
          var way = CallPath()
          way.replica = "\(number)"
          return way
        }
      }
    }
    let (first, last) = (ledger.entries[0], ledger.entries[ledger.entries.count - 1])
    #expect(first.way.replica == "1" && first.nanoseconds == 33_000_000 && first.earliestStart == 970_000_000)
    #expect(DurationCounts(buckets: first.buckets) == DurationCounts([0, 0, 1, 0, 0, 1]))
    #expect(last.way == CallPath() && DurationCounts(buckets: last.buckets).total == 20)
  }

  @Test func `percentiles come from the sum of buckets, not from other percentiles`() {
    var fast = Self.numbers(990, bucket: 1).durations
    fast.add(Self.numbers(10, bucket: 9).durations)
    #expect(fast.percentile(0.5).map { $0 > 0.5 && $0 <= 1 } == true)
    #expect(fast.percentile(0.99).map { $0 <= 1 } == true)
    #expect(fast.percentile(0.995).map { $0 > 500 && $0 <= 1000 } == true)
    #expect(DurationCounts().percentile(0.5) == nil)
    #expect(DurationCounts().buckets.count == RequestMetrics.buckets)
  }

  @Test func `steps are kept for 15 minutes, and then their names`() {
    var series = CallSeries<ServiceCall>(step: 1000)
    series.add(Self.numbers(50), to: Self.call)
    series.advance(to: 1001)
    let all = series.history { _ in true }
    #expect(all.last?.requests == 50)
    series.add(Self.numbers(30, failures: 30), to: Self.call)
    let recent = series.recent(elapsed: 2)
    #expect(recent.seconds == 12 && recent.calls[0].latest.requests == 80 && recent.calls[0].stepsFailing == 0)
    let later = series.recent(elapsed: 6)
    #expect(later.calls[0].latest.requests == 30)
    series.advance(to: 1080)
    let reviews = series.history { $0.called.name == "reviews" }
    #expect(reviews[10...11].map(\.requests) == [50, 30])
    let ratings = series.history { $0.called.name == "ratings" }
    #expect(ratings.allSatisfy { $0.requests == 0 })
    let healed = series.recent(elapsed: 1)
    #expect(healed.calls[0].stepsFailing == nil)
    let version = series.version
    series.advance(to: 1092)
    let forgotten = series.recent(elapsed: 1)
    #expect(series.names == [nil] && series.version != version && forgotten.calls.isEmpty)
  }

  @Test func `a clock that was set back loses nothing, unless by far`() {
    var series = CallSeries<String>(step: 1000)
    series.add(Self.numbers(5), to: "a")
    series.advance(to: 998)
    series.add(Self.numbers(5), to: "a")
    let recent = series.recent(elapsed: 9)
    #expect(recent.calls[0].latest.requests == 10)
    series.advance(to: 10)
    #expect(series.step == 10 && series.names.isEmpty)
  }

  @Test func `what is told to other nodes arrives as it was, and broken bytes are refused`() throws {
    var series = CallSeries<ServiceCall>(step: 7)
    for version in 0..<40 {
      series.add(
        Self.numbers(UInt64(version) * 1000, failures: UInt64(version)),
        to: ServiceCall(Self.gateway, to: Self.reviews, version: "\(version)"),
        fault: CallFault(flags: .noHealthyUpstream, status: 503))
    }
    let recent = series.recent(elapsed: 8)
    let bytes = recent.encode()
    let received = try RecentCalls(decoding: bytes)
    #expect(received.seconds == recent.seconds && received.calls.map(\.place) == recent.calls.map(\.place))
    #expect(received.calls.map(\.latest.requests) == recent.calls.map(\.latest.requests))
    #expect(received.calls.map(\.fault) == recent.calls.map(\.fault))
    for end in stride(from: 0, to: bytes.count, by: 7) {
      #expect(throws: ByteError.self) { try RecentCalls(decoding: Array(bytes[..<end])) }
    }
    var random = SeededGenerator(seed: 17)
    for _ in 0..<500 {
      var broken = bytes
      broken[random.index(below: broken.count)] = UInt8(truncatingIfNeeded: random.next())
      _ = try? RecentCalls(decoding: broken)
    }
  }

  @Test func `more names than there is room for are left out`() {
    var series = CallSeries<Int>(step: 1)
    for name in 0..<(InspectionLimits.seriesCallsMax + 10) { series.add(Self.numbers(1), to: name) }
    #expect(series.names.count == InspectionLimits.seriesCallsMax)
  }
}
