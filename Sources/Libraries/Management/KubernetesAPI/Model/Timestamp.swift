import Glibc
import Primitives
import Telemetry

/// Times as Kubernetes writes them: RFC 3339 in UTC.
enum Timestamp {
  /// The end of the year 9999.
  private static let secondsMax: Int64 = 253_402_300_799

  static func json(_ seconds: Int64, microseconds: UInt64? = nil) -> JSONValue {
    var bytes: [UInt8] = []
    UTCTime.append(milliseconds: UInt64(min(max(0, seconds), secondsMax)) * 1000, to: &bytes)
    let fraction = microseconds.map { "." + String(1_000_000 + $0 % 1_000_000).dropFirst() } ?? ""
    return .string(String(decoding: bytes.prefix { $0 != UInt8(ascii: ".") }, as: UTF8.self) + fraction + "Z")
  }

  static func seconds(_ value: JSONValue?) -> Int64? {
    let numbers = (value?.string ?? "").utf8.split { !ASCII.isDigit($0) }.prefix(6)
    let parts = numbers.compactMap { parseDecimal($0, max: 9999) }.map { Int32($0) }
    guard parts.count == 6 else { return nil }
    var time = tm()
    time.tm_year = parts[0] - 1900
    time.tm_mon = parts[1] - 1
    time.tm_mday = parts[2]
    time.tm_hour = parts[3]
    time.tm_min = parts[4]
    time.tm_sec = parts[5]
    return Int64(timegm(&time))
  }

  /// `45s`, `12m`, `5h`, `30d`
  static func age(of value: JSONValue?, at now: Int64) -> String {
    guard let then = seconds(value) else { return "<unknown>" }
    let age = max(0, now - then)
    let units: [(seconds: Int64, symbol: String)] = [(86_400, "d"), (3_600, "h"), (60, "m")]
    return units.first { age >= 2 * $0.seconds }.map { "\(age / $0.seconds)\($0.symbol)" } ?? "\(age)s"
  }
}
