import Primitives

/// Compresses a page of metrics as gzip (RFC 1952), with the fixed Huffman codes of deflate (RFC 1951).
///
/// Nearly all of a page consists of labels that repeat those of the previous line. The caller knows where they repeat, so this
/// type emits back-references directly, without writing the labels out or searching for matches as zlib would.
///
/// A page for 2,000 label sets, each with all its counters and histogram buckets, is 112 MB of text. This type produces 3.3 MB
/// in 22 ms. Writing the text takes 41 ms, and zlib 1.2.13 at level 1 takes another 183 ms to compress it to 2.0 MB
/// (CPU time, AMD EPYC).
struct GzipWriter {
  var out: [UInt8] = []
  private var hasBegun = false
  private var codes = DeflateCodes()
  private var checksum = GzipChecksum()
  /// The uncompressed bytes so far.
  private var length = 0
  /// The uncompressed output ends with `lastText` followed by `lastLabels`.
  private var lastText: [UInt8] = []
  private var lastLabels = RepeatedText([])

  /// The longest line prefix that `repeatLine` accepts. The other half of the deflate window is for the rest of the line.
  static let lineStartBytesMax = DeflateCodes.distanceMax / 2

  mutating func prepare(_ bytes: [UInt8]) -> RepeatedText { checksum.prepare(bytes) }

  /// Compresses `text` followed by the labels, and empties `text`.
  mutating func write(_ text: inout [UInt8], labels repeated: RepeatedText) {
    if !hasBegun {
      hasBegun = true
      // The gzip header: magic number, deflate, no flags, no time, and an unknown operating system.
      out += [0x1F, 0x8B, 8, 0, 0, 0, 0, 0, 0, 0xFF]
    }
    let labels = repeated.bytes
    let isRepeated = repeated === lastLabels
    // The new labels begin this far after the last ones. So the `shared` bytes, with which both texts end, are as far apart.
    let distance = lastLabels.bytes.count + text.count
    let isInReach = distance + labels.count <= DeflateCodes.distanceMax && distance > 0
    let shared = isInReach ? Self.commonSuffix(text.span, lastText.span) : 0
    checksum.add(text.span)
    checksum.add(repeated)
    if isRepeated, isInReach, shared + labels.count >= DeflateCodes.copyLengths.lowerBound {
      // One back-reference covers the end of the text and all the labels.
      out.append(atMost: DeflateCodes.bytesMax(for: text.count + labels.count)) { out in
        codes.write(text.span.extracting(droppingLast: shared), to: &out)
        codes.copy(shared + labels.count, distance: distance, to: &out)
      }
    } else {
      let previousLabels = exchange(&lastLabels, with: repeated).bytes
      let reachableBytes: Int = isInReach ? .max : 0
      out.append(atMost: DeflateCodes.bytesMax(for: text.count + labels.count)) { out in
        codes.write(text.span.extracting(droppingLast: shared), to: &out)
        codes.write(text.span.extracting(last: shared), distance: distance, to: &out)
        codes.write(labels.span, like: previousLabels.span.extracting(first: reachableBytes), distance: distance, to: &out)
      }
    }
    length += text.count + labels.count
    swap(&text, &lastText)
    text.removeAll(keepingCapacity: true)
  }

  /// Appends `text` up to the last offset in `cuts`, inserting `name` and the last labels at each. The rest stays in `text`.
  ///
  /// - Parameter name: the sample name. The text of the previous `write` must have ended with it.
  mutating func repeatLine(_ text: inout [UInt8], cuts: [Int], name: RepeatedText) {
    guard let end = cuts.last else { return }
    let labels = lastLabels
    let count = name.bytes.count + labels.bytes.count
    checksum.add(text.span, cuts: cuts, name, labels)
    out.append(atMost: DeflateCodes.bytesMax(for: end + cuts.count * count)) { out in
      var lineStart = 0
      var start = 0
      var codes = codes
      for cut in cuts {
        // Most lines end with the same value as the previous line, so include the common suffix in the back-reference.
        let line = text.span.extracting(start..<cut)
        let shared = Self.commonSuffix(line, text.span.extracting(lineStart..<start))
        codes.write(line.extracting(droppingLast: shared), to: &out)
        codes.copy(shared + count, distance: count + line.count, to: &out)
        lineStart = start
        start = cut
      }
      self.codes = codes
    }
    length += end + cuts.count * count
    lastText.removeFirst(lastText.count - name.bytes.count)
    text.removeFirst(end)
  }

  mutating func finish(with text: inout [UInt8]) {
    write(&text, labels: RepeatedText([]))
    out.append(atMost: DeflateCodes.bytesMax(for: 0) + 8) { [sum = checksum.value] out in
      codes.finish(to: &out)
      out.write(littleEndian: sum)
      out.write(littleEndian: UInt32(truncatingIfNeeded: length))
    }
  }

  @inline(__always) private static func commonSuffix(_ a: Span<UInt8>, _ b: Span<UInt8>) -> Int {
    var count = 0
    let most = min(a.count, b.count)
    while count + 8 <= most, a.word(at: a.count - count - 8) == b.word(at: b.count - count - 8) { count += 8 }
    while count < most, a[a.count - count - 1] == b[b.count - count - 1] { count += 1 }
    return count
  }
}

/// Encodes a single, final deflate block with fixed Huffman codes.
private struct DeflateCodes {
  static let distanceMax = 32_768
  static var copyLengths: ClosedRange<Int> { 3...258 }
  private static let endOfBlock = 256
  private static let longestCopy = 285
  private static let quote = UInt8(ascii: "\"")

  /// Each symbol's code in output bit order, with the code's length in the low four bits.
  private let symbols: [UInt16] = (0..<288).map { symbol in
    let (code, count) =
      switch symbol {
      case ..<144: (symbol + 0x30, 8)
      case ..<256: (symbol + 0x100, 9)
      case ..<280: (symbol - 256, 7)
      default: (symbol - 88, 8)
      }
    return UInt16(reversed(code, count) << 4 | count)
  }
  private let distanceCodes = (0..<30).map { UInt8(reversed($0, 5)) }
  /// Begins with the block's header: one bit for "final", and two for "fixed codes".
  private var pending = PendingBits(bits: 0b011, count: 3)

  /// An upper bound on the encoded size of `count` bytes. The shortest back-reference takes up to 25 bits.
  static func bytesMax(for count: Int) -> Int { count + count / 4 + 24 }

  /// Encodes bytes as literals. Six codes of up to nine bits fit into one call of `PendingBits.write`.
  @inline(__always) mutating func write(_ bytes: Span<UInt8>, to out: inout ByteCursor) {
    var index = 0
    while index < bytes.count {
      let end = min(bytes.count, index &+ 6)
      var bits = 0
      var count = 0
      while index < end {
        let entry = Int(symbols[Int(bytes[index])])
        bits |= (entry >> 4) &<< count
        count &+= entry & 15
        index &+= 1
      }
      pending.write(bits, count, to: &out)
    }
  }

  /// Encodes bytes that also occur `distance` bytes earlier in the output.
  mutating func write(_ bytes: Span<UInt8>, distance: Int, to out: inout ByteCursor) {
    if bytes.count < Self.copyLengths.lowerBound { return write(bytes, to: &out) }
    copy(bytes.count, distance: distance, to: &out)
  }

  /// Writes back-references to `count` bytes that start `distance` bytes earlier. `count` must be at least 3.
  @inline(__always) mutating func copy(_ count: Int, distance: Int, to out: inout ByteCursor) {
    let shortest = Self.copyLengths.lowerBound
    let longest = Self.copyLengths.upperBound
    // A distance is a code of five bits followed by `extra` bits (RFC 1951 3.2.5). `distanceBits` holds both.
    let back = distance &- 1
    let extra = max(0, Self.log2(back) &- 1)
    let code = Int(distanceCodes[2 &* extra &+ back &>> extra])
    let distanceBits = code | (back & (1 &<< extra &- 1)) &<< 5
    let longestEntry = Int(symbols[Self.longestCopy])
    var rest = count
    // Write copies of the longest length, as long as enough is left for another copy. The rest takes one or two copies.
    while rest >= longest &+ shortest {
      pending.write(distanceBits &<< (longestEntry & 15) | longestEntry >> 4, (longestEntry & 15) &+ 5 &+ extra, to: &out)
      rest &-= longest
    }
    while rest > 0 {
      let length = rest <= longest ? rest : rest &- shortest
      write(length: length, to: &out)
      pending.write(distanceBits, 5 &+ extra, to: &out)
      rest &-= length
    }
  }

  /// Encodes a label set using back-references to a similar one, `old`, which starts `distance` bytes earlier.
  mutating func write(_ new: Span<UInt8>, like old: Span<UInt8>, distance: Int, to out: inout ByteCursor) {
    // `here` walks through `new`, and `there` through `old`. Each round copies the run that both share, and then writes the
    // differing value as literals up to its closing quote, where both label sets line up again.
    var here = 0
    var there = 0
    while here < new.count, there < old.count {
      let start = here
      let back = distance + here - there
      while here + 8 <= new.count, there + 8 <= old.count, new.word(at: here) == old.word(at: there) {
        here += 8
        there += 8
      }
      while here < new.count, there < old.count, new[here] == old[there] {
        here += 1
        there += 1
      }
      write(new.extracting(start..<here), distance: back, to: &out)
      let different = here
      while here < new.count, new[here] != Self.quote { here += 1 }
      while there < old.count, old[there] != Self.quote { there += 1 }
      write(new.extracting(different..<here), to: &out)
    }
    write(new.extracting(droppingFirst: here), to: &out)
  }

  mutating func finish(to out: inout ByteCursor) {
    write(symbol: Self.endOfBlock, to: &out)
    if pending.count > 0 { out.write(UInt8(truncatingIfNeeded: pending.bits)) }
  }

  /// Encodes a back-reference's length as a symbol and extra bits (RFC 1951 3.2.5).
  @inline(__always) private mutating func write(length: Int, to out: inout ByteCursor) {
    if length == Self.copyLengths.upperBound { return write(symbol: Self.longestCopy, to: &out) }
    let above = length - Self.copyLengths.lowerBound
    let extra = max(0, Self.log2(above) - 2)
    write(symbol: 257 &+ 4 &* extra &+ above &>> extra, to: &out)
    pending.write(above & (1 &<< extra &- 1), extra, to: &out)
  }

  @inline(__always) private mutating func write(symbol: Int, to out: inout ByteCursor) {
    let entry = Int(symbols[symbol])
    pending.write(entry >> 4, entry & 15, to: &out)
  }

  private static func log2(_ value: Int) -> Int { Int.bitWidth - 1 - value.leadingZeroBitCount }

  private static func reversed(_ code: Int, _ count: Int) -> Int {
    var result = 0
    for bit in 0..<count { result = result << 1 | (code &>> bit) & 1 }
    return result
  }
}

/// Bits that do not fill a byte yet.
private struct PendingBits {
  var bits: UInt64
  var count: Int

  /// Appends the low `length` bits of `value`, at most 56, and writes out the bytes that are complete.
  @inline(__always) mutating func write(_ value: Int, _ length: Int, to out: inout ByteCursor) {
    bits |= UInt64(truncatingIfNeeded: value) &<< UInt64(truncatingIfNeeded: count)
    count &+= length
    out.write(littleEndian: bits, first: count &>> 3)
    bits &>>= UInt64(truncatingIfNeeded: count & ~7)
    count &= 7
  }
}
