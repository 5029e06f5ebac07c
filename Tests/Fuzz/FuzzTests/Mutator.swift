import Primitives

/// Inputs near those of a corpus, by a seed: a fuzzer's mutations, without its feedback.
struct Mutator {
  let corpus: [[UInt8]]
  var random: SeededGenerator

  /// As `scripts/test/fuzz` tells libFuzzer.
  private static let bytesMax = 4_096
  private static let extremeTexts = [
    "0", "-1", "255", "65535", "65536", "2147483647", "4294967295", "4294967296", "9223372036854775807", "-9223372036854775808",
    "18446744073709551615", "1e308", "0.000001",
  ]
  /// Largest and smallest numbers of four and eight bytes in both orders, and as varints.
  private static let extremeBytes: [[UInt8]] = [4, 8].flatMap { (width: Int) -> [[UInt8]] in
    let (ones, zeros) = ([UInt8](repeating: 0xFF, count: width - 1), [UInt8](repeating: 0, count: width - 1))
    return [
      ones + [0xFF], [0x7F] + ones, ones + [0x7F], [0x80] + zeros, zeros + [0x80], zeros + [0], ones + [0xFF, 0xFF, 0x01],
    ]
  }

  mutating func next() -> [UInt8] {
    var bytes = pick(corpus)
    for _ in 0...random.index(below: 4) { mutate(&bytes) }
    return Array(bytes.prefix(Self.bytesMax))
  }

  private mutating func mutate(_ bytes: inout [UInt8]) {
    let span = span(of: bytes)
    switch random.index(below: 7) {
    case 0: bytes.removeSubrange(span)
    case 1: bytes.insert(UInt8(truncatingIfNeeded: random.next()), at: span.lowerBound)
    case 2: bytes.replaceSubrange(span.prefix(1), with: [UInt8(truncatingIfNeeded: random.next())])
    case 3:
      bytes.insert(contentsOf: repeatElement(bytes[span], count: 1 << random.index(below: 8)).joined(), at: span.lowerBound)
    case 4:
      let other = pick(corpus)
      bytes.replaceSubrange(span, with: other[self.span(of: other)])
    case 5:
      let extreme = pick(Self.extremeBytes)
      bytes.replaceSubrange((span.lowerBound..<bytes.count).prefix(extreme.count), with: extreme)
    default:
      guard let start = bytes[span.lowerBound...].firstIndex(where: ASCII.isDigit) else { return }
      bytes.replaceSubrange(bytes[start...].prefix(while: ASCII.isDigit).indices, with: pick(Self.extremeTexts).utf8)
    }
  }

  private mutating func span(of bytes: [UInt8]) -> Range<Int> {
    let start = random.index(below: bytes.count + 1)
    return start..<min(bytes.count, start + 1 + random.index(below: 32))
  }

  private mutating func pick<Element>(_ elements: [Element]) -> Element { elements[random.index(below: elements.count)] }
}
