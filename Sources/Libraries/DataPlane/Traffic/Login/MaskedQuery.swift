import HTTPCodec
import Primitives

extension RequestHead {
  /// Replaces the values of these parameters in a target, which may be an earlier one of the request; nil where it has none of them.
  public func masking(_ names: [[UInt8]], in target: Range<Int>) -> (path: [UInt8], query: [UInt8])? {
    let text: [UInt8] = headers.copy(target)
    guard let mark = text.firstIndex(of: ASCII.questionMark) else { return nil }
    let pairs: [ArraySlice<UInt8>] = text[(mark + 1)...].split(separator: ASCII.ampersand, omittingEmptySubsequences: false)
    let masked: [ArraySlice<UInt8>] = pairs.map { pair in
      guard let equals = pair.firstIndex(of: ASCII.equals), names.contains(Array(pair[..<equals])) else { return pair }
      return ArraySlice(Array(pair[...equals]) + Array("REDACTED".utf8))
    }
    return masked == pairs ? nil : (Array(text[..<mark]), Array(masked.joined(separator: [ASCII.ampersand])))
  }
}
