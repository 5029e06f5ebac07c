import Glibc
import HTTPCodec
import Primitives

/// The `date` header (RFC 9110 5.6.7), formatted once per second.
package struct HTTPDate {
  private var second: time_t = -1
  private var line: HeaderLine?

  var now: HeaderLine? {
    mutating get {
      let current = time(nil)
      if current != second {
        second = current
        line = HeaderLine(Names.date, Array(UTCTime.httpDate(seconds: current).utf8))
      }
      return line
    }
  }

  /// Parses an HTTP date; nil if the text has another format.
  package static func unixSeconds(_ text: String) -> Int? {
    let words = text.split { " :,".contains($0) }
    let numbers = words.compactMap { Int16($0) }.map { Int($0) }
    guard words.count == 8, numbers.count == 5, let month = UTCTime.months.firstIndex(of: words[2]) else { return nil }
    return UTCTime.seconds(since1970: [numbers[1], month + 1, numbers[0], numbers[2], numbers[3], numbers[4]])
  }
}
