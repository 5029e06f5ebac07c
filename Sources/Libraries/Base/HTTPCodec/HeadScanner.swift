import Primitives

/// Finds the end of a head without looking at any byte twice, and refuses bare line ends as soon as they are seen.
struct HeadScanner: Sendable {
  /// Offset from the head's start up to which bytes were looked at.
  private var scanned = 0
  /// Offset of the current line.
  private var lineStart = 0
  private var lines = 0

  mutating func reset() { self = HeadScanner() }

  /// The count of bytes of the head with its empty line, or nil when it is not complete.
  mutating func end(of bytes: Span<UInt8>, from start: Int, limits: MessageLimits) throws(MessageError) -> Int? {
    let bytes = bytes.extracting(droppingFirst: start)
    let available = bytes.count
    // Local, so that the loop keeps them in registers.
    var scanned = scanned
    var lineStart = lineStart
    var lines = lines
    defer {
      self.scanned = scanned
      self.lineStart = lineStart
      self.lines = lines
    }
    while scanned < available {
      // Scan only for line endings. The parser rejects other control bytes later.
      scanned = bytes.first(below: 0x0E, from: scanned)
      if scanned > limits.headBytes {
        throw lines == 0 ? MessageError(.startLineTooLong, status: 414) : MessageError(.headTooLarge, status: 431)
      }
      guard scanned < available else { return nil }
      switch bytes[scanned] {
      case ASCII.carriageReturn:
        // If the CRLF is split across reads, scan it again once the LF has arrived.
        guard scanned + 1 < available else { return nil }
        guard bytes[scanned + 1] == ASCII.newline else { throw MessageError(.bareCarriageReturnOrLineFeed) }
        scanned += 2
        if scanned - lineStart == 2 { return scanned }
        lineStart = scanned
        lines += 1
        if lines > limits.fields + 1 { throw MessageError(.tooManyFields, status: 431) }
      case ASCII.newline: throw MessageError(.bareCarriageReturnOrLineFeed)
      default: scanned += 1
      }
    }
    return nil
  }
}
