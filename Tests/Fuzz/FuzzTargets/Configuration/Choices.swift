import Primitives

/// Choices that a fuzzer's bytes make, one each; when those run out, a generator that they seed goes on.
struct Choices {
  private var bytes: ArraySlice<UInt8>
  private var random: SeededGenerator
  /// Items that the lists of the present object may still have, so that its text stays small.
  var room = 0

  init(_ bytes: [UInt8]) {
    self.bytes = bytes[...]
    random = SeededGenerator(seed: bytes.prefix(16).reduce(0) { $0 &* 257 &+ UInt64($1) })
  }

  mutating func below(_ count: Int) -> Int { bytes.popFirst().map { Int($0) % count } ?? random.index(below: count) }
  mutating func oneIn(_ count: Int) -> Bool { below(count) == 0 }
  mutating func pick<Element>(_ elements: Element...) -> Element { elements[below(elements.count)] }

  /// Mostly a few, sometimes enough for a product.
  mutating func count(upTo most: Int = 300) -> Int {
    let count = max(1, min(most, room, pick(1, 1, 1, 1, 2, 2, 3, 16, 60, 300)))
    room -= count
    return count
  }

  mutating func list(upTo most: Int = 300, _ item: (inout Choices, Int) -> String) -> String {
    "[" + (0..<count(upTo: most)).map { item(&self, $0) }.joined(separator: ", ") + "]"
  }

  mutating func map(upTo most: Int = 300, _ member: (inout Choices, Int) -> String) -> String {
    "{" + list(upTo: most, member).dropFirst().dropLast() + "}"
  }

  /// A member of a mapping with its comma, or nothing.
  mutating func maybe(_ name: String, oneIn count: Int = 4, _ value: (inout Choices) -> String) -> String {
    oneIn(count) ? "\(name): \(value(&self)), " : ""
  }

  mutating func number(upTo most: Int = Int(UInt32.max)) -> Int {
    min(most, pick(1, 1, 2, 100, 65_535, 1 << 31, 3_000_000_019, most))
  }
  mutating func percent() -> String { pick("0", "0.0001", "50", "100") }
  /// The longest are about 2^63 nanoseconds.
  mutating func duration() -> String { pick("1ms", "50ms", "1s", "24h", "1048576h", "2000000h", "2562047h") }

  mutating func text() -> String {
    let length = room < 100 ? 1 : pick(1, 1, 1, 100, 100_000)
    if length > 100 { room -= 100 }
    return String(repeating: "x", count: length)
  }
}
