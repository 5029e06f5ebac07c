/// Tells calls apart in a few instructions. Who finds two calls with one hash has made his own calls be counted as others.
struct CallHash {
  private(set) var value: UInt64

  init(_ seed: UInt64) { value = seed }

  @inline(__always) mutating func mix(_ word: UInt64) {
    let product = (value ^ word).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
    value = product.high ^ product.low
  }

  /// Eight bytes a step; the last ones may be read twice.
  mutating func add(_ bytes: Span<UInt8>) {
    let count = bytes.count
    mix(UInt64(truncatingIfNeeded: count))
    let raw = unsafe bytes.bytes
    guard count >= 8 else {
      var word: UInt64 = 0
      for index in bytes.indices { word = word << 8 | UInt64(bytes[index]) }
      return mix(word)
    }
    var at = 0
    // In bounds by the conditions of the loop, and above.
    while at + 8 < count {
      mix(unsafe raw.unsafeLoadUnaligned(fromUncheckedByteOffset: at, as: UInt64.self))
      at += 8
    }
    mix(unsafe raw.unsafeLoadUnaligned(fromUncheckedByteOffset: count - 8, as: UInt64.self))
  }
}
