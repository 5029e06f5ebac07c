import Primitives

/// Parses the times in a CA's responses into seconds since 1970.
public enum WrittenTime {
  /// RFC 3339.
  static func seconds(_ text: String) -> Int64? {
    guard text.utf8.count >= 20, let local = seconds(numbers(text.prefix(19))) else { return nil }
    let zone = text.dropFirst(19).drop { $0 == "." || $0.isNumber }
    if zone == "Z" || zone == "z" { return local }
    let offset = numbers(zone)
    guard offset.count == 2, zone.first == "+" || zone.first == "-" else { return nil }
    return local - (zone.first == "+" ? 1 : -1) * (offset[0] * 3_600 + offset[1] * 60)
  }

  /// The seconds that a `Retry-After` asks for: a number or a date (RFC 9110 10.2.3).
  public static func delay(_ text: String?, at now: Int64) -> Int64? {
    guard let text else { return nil }
    if let number = parseDecimal(text.utf8, max: .max) { return min(Int64(clamping: number), ACMELimits.retryAfterMax) }
    let parts = numbers(text[...])
    guard parts.count == 5, let month = text.split(separator: " ").lazy.compactMap({ UTCTime.months.firstIndex(of: $0) }).first,
      let end = seconds([parts[1], Int64(month + 1), parts[0], parts[2], parts[3], parts[4]])
    else { return nil }
    return min(max(0, end - now), ACMELimits.retryAfterMax)
  }

  private static func numbers(_ text: Substring) -> [Int64] {
    text.utf8.split { !ASCII.isDigit($0) }.compactMap { parseDecimal($0, max: 9999) }.map { Int64($0) }
  }

  /// - Parameter parts: the year, month, day, hour, minute and second.
  private static func seconds(_ parts: [Int64]) -> Int64? {
    let ranges: [ClosedRange<Int64>] = [1970...9999, 1...12, 1...31, 0...23, 0...59, 0...60]
    guard parts.count == ranges.count, zip(ranges, parts).allSatisfy({ $0.contains($1) }) else { return nil }
    return Int64(UTCTime.seconds(since1970: parts.map { Int($0) }))
  }
}
