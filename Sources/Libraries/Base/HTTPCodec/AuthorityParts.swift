import Primitives

/// Where host and port stand in an authority (RFC 3986 3.2), which has no user information; allocates nothing.
struct AuthorityParts {
  let host: Range<Int>
  let port: UInt16?
  /// True when the bytes already are the canonical form, so no copy is needed.
  let isCanonical: Bool

  init(_ bytes: Span<UInt8>) throws(MessageError) {
    guard !bytes.isEmpty, bytes.count <= 255 + 6 else { throw MessageError(.malformedHost) }
    var end: Int
    var canonical = true
    if bytes[0] == ASCII.leftBracket {
      end = 1
      while end < bytes.count, bytes[end] != ASCII.rightBracket {
        let byte = bytes[end]
        guard ASCII.hexValue(byte) != nil || byte == ASCII.colon || byte == ASCII.dot else {
          throw MessageError(.malformedHost)
        }
        if byte >= ASCII.upperA, byte <= ASCII.upperF { canonical = false }
        end += 1
      }
      guard end > 2, end < bytes.count else { throw MessageError(.malformedHost) }
      end += 1
    } else {
      end = 0
      while end < bytes.count, ByteClass.has(bytes[end], ByteClass.regName) {
        if bytes[end] >= ASCII.upperA, bytes[end] <= ASCII.upperZ { canonical = false }
        end += 1
      }
    }
    var hostEnd = end
    if hostEnd > 0, bytes[hostEnd - 1] == ASCII.dot {
      hostEnd -= 1
      canonical = false
    }
    // One trailing dot is the root of DNS; a second one would be an empty label.
    guard hostEnd > 0, bytes[hostEnd - 1] != ASCII.dot else { throw MessageError(.malformedHost) }
    if end < bytes.count {
      guard bytes[end] == ASCII.colon, bytes.count - end - 1 <= 5 else { throw MessageError(.malformedHost) }
      var number = 0
      for i in (end + 1)..<bytes.count {
        guard ASCII.isDigit(bytes[i]) else { throw MessageError(.malformedHost) }
        number = number * 10 + Int(bytes[i] - ASCII.zero)
      }
      guard let port = UInt16(exactly: number), port > 0 else { throw MessageError(.malformedHost) }
      // A leading zero is not canonical: policies must compare the same port text that is forwarded.
      if bytes[end + 1] == ASCII.zero { canonical = false }
      self.port = port
    } else {
      port = nil
    }
    host = 0..<hostEnd
    isCanonical = canonical
  }
}
