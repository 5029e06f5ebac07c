import Primitives

/// Rewrites a response head of an old server into the form that the strict parser takes. It mends what RFC 9112 lets a proxy
/// mend: bare LF as line end (2.2), blanks before a colon (5.1) and folded lines (5.2).
private struct LegacyHead: Sendable {
  private var repaired: [UInt8] = []
  /// The number of input bytes whose complete lines have been copied to `repaired`.
  private var used = 0
  /// Bytes that were searched for a line end.
  private var scanned = 0

  /// Repairs the lines received so far. Call it again with the same bytes plus new ones until the head is complete.
  ///
  /// - Returns: the head, and how many of the bytes it took; nil when more are needed.
  mutating func repair(_ bytes: Span<UInt8>, limits: MessageLimits) throws(MessageError) -> (head: [UInt8], length: Int)? {
    while scanned < bytes.count {
      scanned += 1
      guard scanned <= limits.headBytes else { throw MessageError(.headTooLarge, status: 502) }
      guard bytes[scanned - 1] == ASCII.newline else { continue }
      let end = scanned - used >= 2 && bytes[scanned - 2] == ASCII.carriageReturn ? scanned - 2 : scanned - 1
      let line = used..<end
      used = scanned
      append(line, of: bytes)
      if line.isEmpty { return (repaired, used) }
    }
    return nil
  }

  private mutating func append(_ line: Range<Int>, of bytes: Span<UInt8>) {
    let isStatusLine = line.lowerBound == 0
    if isStatusLine || line.isEmpty {
      repaired.append(bytes.extracting(line))
    } else if bytes[line.lowerBound] == ASCII.space || bytes[line.lowerBound] == ASCII.tab {
      // A folded line continues the previous one, so replace that line's CRLF with a space.
      repaired.removeLast(2)
      repaired.append(ASCII.space)
      repaired.append(bytes.extracting(line.trimmingBlanks(in: bytes)))
    } else {
      // Drop the blanks between the name and the colon.
      var colon = line.lowerBound
      while colon < line.upperBound, bytes[colon] != ASCII.colon { colon += 1 }
      repaired.append(bytes.extracting((line.lowerBound..<colon).trimmingBlanks(in: bytes)))
      repaired.append(bytes.extracting(colon..<line.upperBound))
    }
    repaired.append("\r\n")
  }
}

/// A `ResponseParser` that repairs a legacy server's malformed head and parses it again. Only line endings and whitespace are
/// repaired, and all other checks still apply.
public struct TolerantResponseParser: Sendable {
  private var strict = ResponseParser()
  /// Non-nil from the first parse error in a head until that head ends.
  private var legacy: LegacyHead?

  public init() {}

  /// Parses as `ResponseParser.parse` does.
  ///
  /// - Parameter isLenient: whether a malformed head may be repaired. It is evaluated only after a parse error.
  @inline(__always) public mutating func parse(
    _ bytes: Span<UInt8>, answering method: HTTPMethod, into head: inout ResponseHead, isLenient: @autoclosure () -> Bool
  ) throws(MessageError) -> Int? {
    if legacy == nil {
      do throws(MessageError) {
        return try strict.parse(bytes, from: 0, answering: method, into: &head)
      } catch {
        guard error.reason != .malformedStatusLine, isLenient() else { throw error }
        legacy = LegacyHead()
      }
    }
    return try parseRepaired(bytes, answering: method, into: &head)
  }

  private mutating func parseRepaired(
    _ bytes: Span<UInt8>, answering method: HTTPMethod, into head: inout ResponseHead
  ) throws(MessageError) -> Int? {
    let limits = strict.limits
    guard let (repaired, length) = try legacy?.repair(bytes, limits: limits) else { return nil }
    legacy = nil
    strict.reset()
    guard try strict.parse(repaired.span, from: 0, answering: method, into: &head) == repaired.count else {
      throw MessageError(.malformedFieldLine, status: 502)
    }
    head.receivedBytes = length
    // Do not reuse the connection: the server may frame differently, and leftover bytes must not reach another client.
    head.keepsAlive = false
    return length
  }
}
