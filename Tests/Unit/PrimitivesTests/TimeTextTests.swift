import Glibc
import Primitives
import Testing

@Suite struct TimeTextTests {
  @Test func `the calendar agrees with the C library, also beyond the ranges of its fields`() {
    var random = SeededGenerator(seed: 1)
    for _ in 0..<2_000 {
      let parts = (0..<6).map { _ in random.index(below: 20_000) - 10_000 }
      var time = tm()
      time.tm_year = Int32(parts[0] - 1900)
      time.tm_mon = Int32(parts[1] - 1)
      time.tm_mday = Int32(parts[2])
      time.tm_hour = Int32(parts[3])
      time.tm_min = Int32(parts[4])
      time.tm_sec = Int32(parts[5])
      let expected = timegm(&time)
      #expect(UTCTime.seconds(since1970: parts) == expected, "\(parts)")
    }
  }

  @Test(
    arguments: [
      ("1d.5s", 86_400.5), ("1.s", 1), ("", nil), ("0", nil), ("1h", nil), (".s", nil), ("1.2.3s", nil), ("1s2", nil),
      ("-1s", nil),
    ] as [(String, Double?)])
  func `a duration has only the units of its caller`(text: String, seconds: Double?) {
    #expect(DurationForm.value(of: text, units: ["s": 1, "d": 86_400]) == seconds)
  }
}
