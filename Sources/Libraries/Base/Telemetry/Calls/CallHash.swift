/// A fast, non-cryptographic hash of a call. An attacker who finds a collision only miscounts their own calls.
struct CallHash {
  private(set) var value: UInt64

  init(_ seed: UInt64) { value = seed }

  @inline(__always) mutating func mix(_ word: UInt64) {
    let product = (value ^ word).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
    value = product.high ^ product.low
  }

  /// Hashes eight bytes at a time. The final word may overlap the previous one.
  mutating func add(_ bytes: Span<UInt8>) {
    let count = bytes.count
    mix(UInt64(truncatingIfNeeded: count))
    #if compiler(>=6.3)
      let raw = unsafe bytes.bytes
    #else
      let raw = bytes.bytes
    #endif
    guard count >= 8 else {
      var word: UInt64 = 0
      for index in bytes.indices { word = word << 8 | UInt64(bytes[index]) }
      return mix(word)
    }
    var at = 0
    // The loop condition and the check above keep these reads in bounds.
    while at + 8 < count {
      mix(unsafe raw.unsafeLoadUnaligned(fromUncheckedByteOffset: at, as: UInt64.self))
      at += 8
    }
    mix(unsafe raw.unsafeLoadUnaligned(fromUncheckedByteOffset: count - 8, as: UInt64.self))
  }
}
