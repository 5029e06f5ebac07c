/// Durations as Istio writes them (Go's `ParseDuration`): `7s`, `1.5s`, `250ms`, `1h30m`.
public enum DurationForm {
  private static let nanoseconds: [Substring: Int64] = [
    "ns": 1, "us": 1_000, "µs": 1_000, "ms": 1_000_000, "s": 1_000_000_000, "m": 60_000_000_000, "h": 3_600_000_000_000,
  ]

  /// Nanosecond grain; nil when malformed or above 292 years.
  public static func parse(_ text: String) -> Duration? {
    if text == "0" { return .zero }
    guard text.utf8.count <= 40, let terms = terms(of: text, units: nanoseconds) else { return nil }
    var total: Int128 = 0
    for term in terms {
      let whole = term.digits.prefix(while: ASCII.isDigit)
      guard let count = whole.isEmpty ? 0 : parseDecimal(whole) else { return nil }
      total += Int128(count) * Int128(term.unit)
      total += Int128(fractionOf(term.unit, term.digits.dropFirst(whole.count + 1)))
    }
    return Int64(exactly: total).map { .nanoseconds($0) }
  }

  /// Parses the duration syntax with custom units. The caller rounds and limits the result.
  public static func value(of text: String, units: [Substring: Double]) -> Double? {
    terms(of: text, units: units)?.reduce(0) { $0 + $1.number * $1.unit }
  }

  private typealias Term<Unit> = (digits: Substring.UTF8View, number: Double, unit: Unit)

  private static func terms<Unit>(of text: String, units: [Substring: Unit]) -> [Term<Unit>]? {
    var rest = text.utf8[...]
    var terms: [Term<Unit>] = []
    repeat {
      let digits = rest.prefix { ASCII.isDigit($0) || $0 == ASCII.dot }
      let letters = rest[digits.endIndex...].prefix { !ASCII.isDigit($0) && $0 != ASCII.dot }
      guard let number = Double(Substring(digits)), let unit = units[Substring(letters)] else { return nil }
      terms.append((digits, number, unit))
      rest = rest[letters.endIndex...]
    } while !rest.isEmpty
    return terms
  }

  /// Returns `0.digits` times the unit. Units have at most 14 digits, so further digits are sub-nanosecond and dropped.
  private static func fractionOf(_ unit: Int64, _ digits: Substring.UTF8View) -> Int64 {
    var numerator: Int64 = 0
    var denominator: Int64 = 1
    for digit in digits.prefix(15) {
      numerator = numerator * 10 + Int64(digit - ASCII.zero)
      denominator *= 10
    }
    let (high, low) = unit.multipliedFullWidth(by: numerator)
    return denominator.dividingFullWidth((high, low)).quotient
  }

  /// Text that `parse` reads back: whole seconds, else milliseconds, else nanoseconds.
  public static func text(_ duration: Duration) -> String {
    let nanoseconds = duration.nanosecondsClamped
    if nanoseconds % 1_000_000_000 == 0 { return "\(nanoseconds / 1_000_000_000)s" }
    if nanoseconds % 1_000_000 == 0 { return "\(nanoseconds / 1_000_000)ms" }
    return "\(nanoseconds)ns"
  }
}
