/// UDP payloads in a stream of bytes: DATAGRAM capsules (RFC 9297, section 3.5) of context 0 (RFC 9298, section 5).
public struct DatagramCapsules: Sendable {
  /// A DATAGRAM capsule has no context, or more than UDP can carry. The stream has to be aborted.
  public struct Malformed: Error, Hashable {}

  private var bytes: [UInt8] = []
  private var start = 0
  /// Bytes of an unknown capsule that have not come yet.
  private var skipping: UInt64 = 0

  public init() {}

  /// The bytes in front of a payload.
  public static func header(forPayloadOf count: Int) -> [UInt8] {
    let length = UInt32(count + 1)
    let (size, mark): (Int, UInt32) =
      if length < 1 << 6 { (1, 0) } else if length < 1 << 14 { (2, 1 << 14) } else { (4, 2 << 30) }
    return [0] + (0..<size).reversed().map { UInt8(truncatingIfNeeded: (length | mark) >> (8 * $0)) } + [0]
  }

  /// Buffers stream bytes. Read all payloads with `next` before calling it again, so that at most one capsule is held.
  public mutating func append(_ more: some Sequence<UInt8>) { bytes.append(contentsOf: more) }

  /// The next whole payload. Capsules of other types and contexts are skipped.
  public mutating func next() throws(Malformed) -> [UInt8]? {
    while true {
      let skipped = Int(min(skipping, UInt64(bytes.count - start)))
      start += skipped
      skipping = skipping - UInt64(skipped)
      var position = start
      guard skipping == 0, let type = number(at: &position, before: bytes.count),
        let length = number(at: &position, before: bytes.count)
      else { break }
      guard type == 0 else {
        start = position
        skipping = length
        continue
      }
      guard length <= UDPLimits.payloadBytes + MemoryLayout<UInt64>.size else { throw Malformed() }
      let end = position + Int(length)
      guard end <= bytes.count else { break }
      guard let context = number(at: &position, before: end), end - position <= UDPLimits.payloadBytes else {
        throw Malformed()
      }
      start = end
      if context == 0 { return Array(bytes[position..<end]) }
    }
    if start > 0 {
      bytes = Array(bytes[start...])
      start = 0
    }
    return nil
  }

  /// A variable-length integer (RFC 9000, section 16); nil while it is not whole.
  private func number(at position: inout Int, before end: Int) -> UInt64? {
    guard position < end, case let size = 1 << Int(bytes[position] >> 6), position + size <= end else { return nil }
    defer { position += size }
    return bytes[(position + 1)..<(position + size)].reduce(UInt64(bytes[position] & 0x3F)) { $0 << 8 | UInt64($1) }
  }
}
