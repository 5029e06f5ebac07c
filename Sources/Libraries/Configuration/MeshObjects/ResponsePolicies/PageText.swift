import Primitives
import Telemetry

/// Finds Envoy's operators in the body of an error page, such as `%RESPONSE_CODE%`. Envoy refuses any other single `%`. Here it stays,
/// since style sheets and URLs are full of them.
enum PageText {
  private static let percent = UInt8(ascii: "%")

  static func parts(of written: String) -> [CommandFormat.Part] {
    var parts: [CommandFormat.Part] = []
    var text: [UInt8] = []
    var rest = Array(written.utf8)[...]
    var tries = 0
    while let start = rest.firstIndex(of: percent) {
      text += rest[..<start]
      rest = rest[(start + 1)...]
      if rest.first == percent {
        rest.removeFirst()
      } else if tries < ResponsePolicyLimits.operators, let name = operatorText(atStartOf: rest) {
        tries += 1
        if let format = CommandFormat("%\(String(decoding: name, as: UTF8.self))%"), format.problems.isEmpty {
          parts += (text.isEmpty ? [] : [.text(text)]) + format.parts
          text = []
          rest = rest.dropFirst(name.count + 1)
          continue
        }
      }
      text.append(percent)
    }
    text += rest
    return text.isEmpty ? parts : parts + [.text(text)]
  }

  /// Matches `%NAME%` with an optional argument and length. A two-character name is treated as percent-encoding.
  private static func operatorText(atStartOf rest: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    let window = rest.prefix(ResponsePolicyLimits.operatorBytes)
    let name = window.prefix {
      (ASCII.upperA...ASCII.upperZ).contains($0) || $0 == ASCII.underscore || (ASCII.zero...ASCII.nine).contains($0)
    }
    guard name.count > 2, name.first.map({ $0 >= ASCII.upperA }) == true else { return nil }
    var end = name.endIndex
    if window[end...].first == UInt8(ascii: "(") {
      guard let close = window[end...].firstIndex(of: UInt8(ascii: ")")) else { return nil }
      end = close + 1
    }
    end = window[end...].prefix { (ASCII.zero...ASCII.colon).contains($0) }.endIndex
    return window[end...].first == percent ? window[..<end] : nil
  }
}

extension ConfigMap {
  /// The value of `response.body`; without that key, the first one.
  var page: String? { data["response.body"] ?? data.min { $0.key < $1.key }?.value }
}
