import Primitives

/// Why a request is traced, as `x-request-id` carries it in the version digit of its UUID (Envoy).
public enum TraceReason: UInt8, Hashable, Sendable {
  case notTraced = 0x34  // 4
  case sampled = 0x39  // 9
  case forcedByServer = 0x61  // a
  case forcedByClient = 0x62  // b
}

/// An `x-request-id`: a random UUID (RFC 9562 version 4) whose version digit carries the trace decision.
public struct RequestID: Hashable, Sendable {
  public static let byteCount = 36
  /// Index of the version digit in the text.
  public static let reasonIndex = 14
  private let high: UInt64
  private let low: UInt64
  public let reason: TraceReason

  public init(using generator: inout SeededGenerator, reason: TraceReason = .notTraced) {
    high = generator.next()
    low = (generator.next() & 0x3FFF_FFFF_FFFF_FFFF) | 0x8000_0000_0000_0000
    self.reason = reason
  }

  /// The value of the first eight hex digits, from which every proxy on the request's path makes the same sampling decision.
  public var leadingDigits: UInt64 { high >> 32 }

  /// Writes the 36 bytes of text.
  public func write(to text: inout ByteCursor) {
    // `digits` turns 32 bits into eight characters, the first in the lowest byte. The groups have 8, 4, 4, 4 and 12 characters,
    // and the reason replaces the first character of the third group.
    func digits(_ value: UInt64) -> UInt64 { HexDigits.encode(UInt32(truncatingIfNeeded: value)) }
    let second = digits(high)
    let third = digits(low >> 32)
    text.write(littleEndian: digits(high >> 32))
    text.write(ASCII.hyphen)
    text.write(littleEndian: UInt32(truncatingIfNeeded: second))
    text.write(ASCII.hyphen)
    text.write(littleEndian: UInt32(truncatingIfNeeded: second >> 32) & ~0xFF | UInt32(reason.rawValue))
    text.write(ASCII.hyphen)
    text.write(littleEndian: UInt32(truncatingIfNeeded: third))
    text.write(ASCII.hyphen)
    text.write(littleEndian: UInt32(truncatingIfNeeded: third >> 32))
    text.write(littleEndian: digits(low))
  }

  public func append(to out: inout [UInt8]) { out.append(atMost: Self.byteCount) { write(to: &$0) } }

  public var text: String {
    var bytes: [UInt8] = []
    append(to: &bytes)
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Returns the trace decision in an incoming request id. Nil if the id is not a UUID or has none; the id is still kept.
  public static func reason(in id: Span<UInt8>) -> TraceReason? {
    guard id.count == byteCount else { return nil }
    for index in id.indices {
      let isDash = index == 8 || index == 13 || index == 18 || index == 23
      guard isDash ? id[index] == ASCII.hyphen : ASCII.hexValue(id[index]) != nil else { return nil }
    }
    return TraceReason(rawValue: ASCII.lowercased(id[reasonIndex]))
  }
}

/// The lower-case hexadecimal digit of the low four bits.
func hexDigit(_ value: UInt8) -> UInt8 {
  let nibble = value & 15
  return nibble < 10 ? ASCII.zero + nibble : ASCII.lowerA + nibble - 10
}
