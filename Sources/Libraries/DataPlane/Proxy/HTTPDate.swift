import Glibc
import HTTPCodec

/// The field `date`, in the form of RFC 9110 5.6.7, made once a second.
package struct HTTPDate {
  private static let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
  private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]

  private var second: time_t = -1
  private var line: HeaderLine?

  var now: HeaderLine? {
    mutating get {
      let current = time(nil)
      if current != second {
        second = current
        line = HeaderLine(Names.date, Self.text(unixSeconds: current))
      }
      return line
    }
  }

  static func text(unixSeconds: time_t) -> [UInt8] {
    var seconds = unixSeconds
    var parts = tm()
    gmtime_r(&seconds, &parts)
    func two(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
    let day = days[min(max(0, Int(parts.tm_wday)), 6)]
    let month = months[min(max(0, Int(parts.tm_mon)), 11)]
    let time = "\(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec))"
    return Array("\(day), \(two(parts.tm_mday)) \(month) \(Int(parts.tm_year) + 1900) \(time) GMT".utf8)
  }

  /// Nil for a text of another form.
  package static func unixSeconds(_ text: String) -> Int? {
    let words = text.split { " :,".contains($0) }
    let numbers = words.compactMap { Int16($0) }.map(Int32.init)
    guard words.count == 8, numbers.count == 5, let month = months.firstIndex(of: String(words[2])) else { return nil }
    var time = tm()
    time.tm_mday = numbers[0]
    time.tm_mon = Int32(month)
    time.tm_year = numbers[1] - 1900
    time.tm_hour = numbers[2]
    time.tm_min = numbers[3]
    time.tm_sec = numbers[4]
    return timegm(&time)
  }
}
