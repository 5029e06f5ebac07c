import Primitives

/// Times as Kubernetes writes them: RFC 3339 in UTC.
enum Timestamp {
  static func json(_ seconds: Int64, microseconds: UInt64? = nil) -> JSONValue {
    let fraction = microseconds.map { "." + String(1_000_000 + $0 % 1_000_000).dropFirst() } ?? ""
    return .string("\(UTCTime.text(seconds: seconds).dropLast())\(fraction)Z")
  }

  static func seconds(_ value: JSONValue?) -> Int64? {
    let numbers = (value?.string ?? "").utf8.split { !ASCII.isDigit($0) }.prefix(6)
    let parts = numbers.compactMap { parseDecimal($0, max: 9999) }.map { Int($0) }
    guard parts.count == 6 else { return nil }
    return Int64(UTCTime.seconds(since1970: parts))
  }

  /// `45s`, `12m`, `5h`, `30d`
  static func age(of value: JSONValue?, at now: Int64) -> String {
    guard let then = seconds(value) else { return "<unknown>" }
    let age = max(0, now - then)
    let units: [(seconds: Int64, symbol: String)] = [(86_400, "d"), (3_600, "h"), (60, "m")]
    return units.first { age >= 2 * $0.seconds }.map { "\(age / $0.seconds)\($0.symbol)" } ?? "\(age)s"
  }
}
