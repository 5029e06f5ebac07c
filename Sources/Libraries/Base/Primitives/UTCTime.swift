/// The Gregorian calendar in UTC, and its timestamps as RFC 3339 and HTTP write them.
public enum UTCTime {
  /// The last millisecond of 9999.
  public static let last: UInt64 = 253_402_300_799_999
  public static let months: [Substring] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
  private static let weekdays: [String] = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]

  /// Returns a text such as `2026-08-22T10:00:00.123Z`.
  public static func preciseText(milliseconds: UInt64) -> String {
    var bytes: [UInt8] = []
    append(milliseconds: milliseconds, to: &bytes)
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Returns a text such as `2026-08-22T10:00:00Z`.
  public static func text(milliseconds: UInt64) -> String { "\(preciseText(milliseconds: milliseconds).dropLast(5))Z" }

  public static func text(seconds: Int64) -> String { text(milliseconds: min(UInt64(clamping: seconds), last) * 1000) }

  /// Returns a text such as `Sun, 06 Nov 1994 08:49:37 GMT` (RFC 9110 5.6.7).
  public static func httpDate(seconds: Int) -> String {
    let days = max(0, seconds) / 86_400
    let (year, month, day) = civil(daysSince1970: days)
    let clock = text(seconds: Int64(seconds)).dropLast().suffix(8)
    let weekday = weekdays[(days + 4) % 7]  // 1970-01-01 was a Thursday.
    return "\(weekday), \(day < 10 ? "0" : "")\(day) \(months[month - 1]) \(year) \(clock) GMT"
  }

  /// Appends `2026-08-22T10:00:00.123Z` for milliseconds since 1970-01-01 UTC. Years beyond 9999 are shown as 9999-12-31.
  public static func append(milliseconds: UInt64, to out: inout [UInt8]) {
    let time = min(milliseconds, last)
    let (year, month, day) = civil(daysSince1970: Int(time / 86_400_000))
    let inDay = Int(time % 86_400_000)
    appendPadded(year, digits: 4, to: &out)
    out.append(ASCII.hyphen)
    appendPadded(month, digits: 2, to: &out)
    out.append(ASCII.hyphen)
    appendPadded(day, digits: 2, to: &out)
    out.append(UInt8(ascii: "T"))
    appendPadded(inDay / 3_600_000, digits: 2, to: &out)
    out.append(ASCII.colon)
    appendPadded(inDay / 60_000 % 60, digits: 2, to: &out)
    out.append(ASCII.colon)
    appendPadded(inDay / 1000 % 60, digits: 2, to: &out)
    out.append(ASCII.dot)
    appendPadded(inDay % 1000, digits: 3, to: &out)
    out.append(ASCII.upperZ)
  }

  /// The proleptic Gregorian date of a day number (Hinnant, "chrono-compatible low-level date algorithms").
  public static func civil(daysSince1970: Int) -> (year: Int, month: Int, day: Int) {
    let shifted = daysSince1970 + 719_468
    let era = shifted / 146_097
    let dayOfEra = shifted % 146_097
    let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
    let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
    let monthFromMarch = (5 * dayOfYear + 2) / 153
    let day = dayOfYear - (153 * monthFromMarch + 2) / 5 + 1
    let month = monthFromMarch < 10 ? monthFromMarch + 3 : monthFromMarch - 9
    return (yearOfEra + era * 400 + (month <= 2 ? 1 : 0), month, day)
  }

  /// The day number of a date. A month or a day beyond its range carries over, as in `timegm`.
  public static func days(since1970 year: Int, month: Int = 1, day: Int = 1) -> Int {
    // Years begin in March, so that the leap day is their last. An era has 400 years.
    let allMonths: Int = year * 12 + month - 3
    let era: Int = (allMonths < 0 ? allMonths - 4799 : allMonths) / 4800
    let (yearOfEra, monthFromMarch) = (allMonths - era * 4800).quotientAndRemainder(dividingBy: 12)
    let dayOfYear: Int = (153 * monthFromMarch + 2) / 5 + day - 1
    let leapDays: Int = yearOfEra / 4 - yearOfEra / 100
    return era * 146_097 + yearOfEra * 365 + leapDays + dayOfYear - 719_468
  }

  /// - Parameter parts: six numbers, from the year to the second.
  public static func seconds(since1970 parts: [Int]) -> Int {
    let clock: Int = parts[3] * 3_600 + parts[4] * 60 + parts[5]
    return days(since1970: parts[0], month: parts[1], day: parts[2]) * 86_400 + clock
  }

  private static func appendPadded(_ value: Int, digits: Int, to out: inout [UInt8]) {
    var unit = 1
    for _ in 1..<digits { unit *= 10 }
    while unit > 0 {
      out.append(ASCII.zero + UInt8(truncatingIfNeeded: value / unit % 10))
      unit /= 10
    }
  }
}
