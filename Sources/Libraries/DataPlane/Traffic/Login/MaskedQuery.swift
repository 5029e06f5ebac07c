import HTTPCodec
import Primitives

extension RequestHead {
  /// Masks the values of these query parameters in the request's current or pre-rewrite URL. Returns nil if it has none of them.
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
