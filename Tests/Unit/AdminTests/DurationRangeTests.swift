import AdminProtocol
import Testing

@Suite struct DurationRangeTests {
  @Test(
    arguments: [
      (0.25, "<0.5ms"), (0.7, "0.5-1ms"), (5, "1-5ms"), (750, "0.5-1s"), (1750, "1-2.5s"), (20_000, "10-30s"),
      (3_600_000, ">1800s"),
    ] as [(Double, String)])
  func `a percentile is shown as its bucket`(milliseconds: Double, text: String) {
    #expect("\(DurationRange(around: milliseconds))" == text)
  }
}
