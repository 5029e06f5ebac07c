import Primitives

/// A SHA-256 digest.
public struct Digest: Hashable, Sendable, CustomStringConvertible {
  public static let byteCount = 32
  /// Always 32 bytes.
  public let bytes: [UInt8]

  /// Nil when there are not exactly 32 bytes.
  public init?(bytes: some Collection<UInt8>) {
    guard bytes.count == Self.byteCount else { return nil }
    self.bytes = Array(bytes)
  }
  public static let zero = Digest(unchecked: [UInt8](repeating: 0, count: byteCount))

  fileprivate init(unchecked bytes: [UInt8]) { self.bytes = bytes }

  init(from reader: inout ByteReader) throws(ByteError) {
    bytes = Array(try reader.bytes(count: Self.byteCount))
  }

  public var description: String { hexString(bytes) }
}

extension Digest {
  /// Computes the SHA-256 of the bytes.
  public init(of bytes: [UInt8]) {
    var computation = DigestComputation()
    let whole = bytes.count / 64 * 64
    for start in stride(from: 0, to: whole, by: 64) { computation.compress(bytes[start..<(start + 64)]) }
    // The padding is the byte 0x80, zeros up to 8 bytes before the end of a block, and the message's length in bits.
    var tail = ByteWriter(reserving: 128)
    tail.raw(bytes[whole...])
    tail.uint8(0x80)
    tail.raw(repeatElement(0, count: (119 - (bytes.count - whole)) % 64))
    tail.uint64(UInt64(bytes.count) * 8)
    for start in stride(from: 0, to: tail.bytes.count, by: 64) { computation.compress(tail.bytes[start..<(start + 64)]) }
    var digest = ByteWriter(reserving: Self.byteCount)
    for word in computation.state { digest.uint32(word) }
    self.init(unchecked: digest.bytes)
  }
}

/// SHA-256 (FIPS 180-4), to tell whether two states are the same. It guards against rot and mistakes; signatures and
/// everything secret are OpenSSL's.
private struct DigestComputation {
  private(set) var state: [UInt32] = [
    0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19,
  ]
  private var schedule = [UInt32](repeating: 0, count: 64)

  /// Takes the next 64 bytes.
  mutating func compress(_ block: ArraySlice<UInt8>) {
    var at = block.startIndex
    for i in 0..<16 {
      schedule[i] =
        UInt32(block[at]) << 24 | UInt32(block[at + 1]) << 16 | UInt32(block[at + 2]) << 8 | UInt32(block[at + 3])
      at += 4
    }
    for i in 16..<64 {
      let w15 = schedule[i - 15]
      let w2 = schedule[i - 2]
      let s0 = Self.rotate(w15, 7) ^ Self.rotate(w15, 18) ^ (w15 >> 3)
      let s1 = Self.rotate(w2, 17) ^ Self.rotate(w2, 19) ^ (w2 >> 10)
      schedule[i] = schedule[i - 16] &+ s0 &+ schedule[i - 7] &+ s1
    }
    var a = state[0]
    var b = state[1]
    var c = state[2]
    var d = state[3]
    var e = state[4]
    var f = state[5]
    var g = state[6]
    var h = state[7]
    for i in 0..<64 {
      let s1 = Self.rotate(e, 6) ^ Self.rotate(e, 11) ^ Self.rotate(e, 25)
      let t1 = h &+ s1 &+ ((e & f) ^ (~e & g)) &+ Self.constants[i] &+ schedule[i]
      let s0 = Self.rotate(a, 2) ^ Self.rotate(a, 13) ^ Self.rotate(a, 22)
      let t2 = s0 &+ ((a & b) ^ (a & c) ^ (b & c))
      h = g
      g = f
      f = e
      e = d &+ t1
      d = c
      c = b
      b = a
      a = t1 &+ t2
    }
    state[0] &+= a
    state[1] &+= b
    state[2] &+= c
    state[3] &+= d
    state[4] &+= e
    state[5] &+= f
    state[6] &+= g
    state[7] &+= h
  }

  private static func rotate(_ x: UInt32, _ n: UInt32) -> UInt32 { (x >> n) | (x << (32 - n)) }

  private static let constants: [UInt32] = [
    0x428a_2f98, 0x7137_4491, 0xb5c0_fbcf, 0xe9b5_dba5, 0x3956_c25b, 0x59f1_11f1, 0x923f_82a4, 0xab1c_5ed5,
    0xd807_aa98, 0x1283_5b01, 0x2431_85be, 0x550c_7dc3, 0x72be_5d74, 0x80de_b1fe, 0x9bdc_06a7, 0xc19b_f174,
    0xe49b_69c1, 0xefbe_4786, 0x0fc1_9dc6, 0x240c_a1cc, 0x2de9_2c6f, 0x4a74_84aa, 0x5cb0_a9dc, 0x76f9_88da,
    0x983e_5152, 0xa831_c66d, 0xb003_27c8, 0xbf59_7fc7, 0xc6e0_0bf3, 0xd5a7_9147, 0x06ca_6351, 0x1429_2967,
    0x27b7_0a85, 0x2e1b_2138, 0x4d2c_6dfc, 0x5338_0d13, 0x650a_7354, 0x766a_0abb, 0x81c2_c92e, 0x9272_2c85,
    0xa2bf_e8a1, 0xa81a_664b, 0xc24b_8b70, 0xc76c_51a3, 0xd192_e819, 0xd699_0624, 0xf40e_3585, 0x106a_a070,
    0x19a4_c116, 0x1e37_6c08, 0x2748_774c, 0x34b0_bcb5, 0x391c_0cb3, 0x4ed8_aa4a, 0x5b9c_ca4f, 0x682e_6ff3,
    0x748f_82ee, 0x78a5_636f, 0x84c8_7814, 0x8cc7_0208, 0x90be_fffa, 0xa450_6ceb, 0xbef9_a3f7, 0xc671_78f2,
  ]
}
