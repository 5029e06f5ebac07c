import HTTPCodec
import Primitives

/// Writes the dashboard's long tables as JSON arrays of mixed values. Field names would make up most of the bytes, and an encoder
/// takes ten times as long.
struct DashboardTable {
  private(set) var json: [UInt8] = []
  private var isFirst = true

  init() {}

  /// Opens the response's JSON object. `shape` identifies the graph layout to which the lists that follow refer.
  init(shape: UInt32) { json = Array("{\"shape\":\(shape)".utf8) }

  private mutating func begin() {
    if !isFirst { json.append(ASCII.comma) }
    isFirst = false
  }

  mutating func text(_ text: String) {
    begin()
    JSONText.append(text, to: &json)
  }

  mutating func whole(_ number: Int) {
    begin()
    json.appendDecimal(UInt64(clamping: number))
  }

  /// Writes the number with three significant figures.
  mutating func number(_ number: Double?) {
    begin()
    guard let number else { return json += "null".utf8 }
    let (digits, scale) = Self.figures(of: number)
    json.append(atMost: 2 * ByteCursor.decimalBytesMax) { out in
      out.write(decimal: digits / scale)
      var rest = digits % scale
      var unit = scale
      if rest > 0 { out.write(ASCII.dot) }
      while rest > 0 {
        unit /= 10
        out.write(decimal: rest / unit)
        rest %= unit
      }
    }
  }

  mutating func list(_ body: (inout DashboardTable) -> Void) {
    begin()
    json.append(ASCII.leftBracket)
    isFirst = true
    body(&self)
    isFirst = false
    json.append(ASCII.rightBracket)
  }

  mutating func list(named name: String, _ body: (inout DashboardTable) -> Void) {
    json += ",\"\(name)\":".utf8
    isFirst = true
    list(body)
  }

  var response: HTTPResponse {
    HTTPResponse(status: 200, headers: [HTTPField("content-type", "application/json")], body: json + "}".utf8)
  }

  /// Rounds to three significant figures for display.
  static func short(_ value: Double) -> Double {
    let (digits, scale) = figures(of: value)
    return Double(digits) / Double(scale)
  }

  /// The value is `digits / scale`. Rates, shares and times are never negative.
  private static func figures(of value: Double) -> (digits: UInt64, scale: UInt64) {
    guard value.isFinite, value > 0 else { return (0, 1) }
    var scale = 1.0
    while value * scale < 100, scale < 1e6 { scale *= 10 }
    return (UInt64(min(value * scale, 1e18).rounded()), UInt64(scale))
  }
}
