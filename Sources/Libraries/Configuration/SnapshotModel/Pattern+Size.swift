extension Pattern {
  /// Estimates the size of an RE2 program from the pattern's text, since compiling would incur the cost being limited.
  package static func instructions(estimatedFor source: String) -> Int {
    let most = Int(PatternLimits.programMax)
    /// Instruction counts of the enclosing groups, and of the innermost group and its last item.
    var outer: [Int] = []
    var sum = 0
    var last = 0
    var rest = source.utf8.prefix(PatternLimits.bytesMax)
    var isInClass = false
    while let byte = rest.popFirst() {
      var item = 2
      switch byte {
      case UInt8(ascii: "\\"):
        let isUnicode = rest.popFirst().map { $0 | 0x20 } == UInt8(ascii: "p")
        if isUnicode, rest.first != UInt8(ascii: "{") { rest = rest.dropFirst() }
        item = isUnicode ? unicodeClass : anyCharacter
      case UInt8(ascii: "[") where !isInClass:
        isInClass = true
        sum += anyCharacter
        last = anyCharacter
        continue
      case UInt8(ascii: "]"):
        isInClass = false
        continue
      case _ where isInClass: item = byte < 0x80 ? 1 : anyCharacter
      case UInt8(ascii: "."): item = anyCharacter
      case UInt8(ascii: "("):
        outer.append(sum)
        sum = 0
        last = 0
        continue
      case UInt8(ascii: ")"):
        item = sum + 2
        sum = outer.popLast() ?? 0
      case UInt8(ascii: "{"):
        let bounds = rest.prefix { $0 != UInt8(ascii: "}") }
        rest = rest.dropFirst(bounds.count + 1)
        let counts = bounds.split(separator: UInt8(ascii: ",")).compactMap { Int(Substring($0)) }
        // Braces without a count are literal text or a class name, which may still be repeated.
        guard let count = counts.max() else {
          sum += 2 * bounds.count
          continue
        }
        item = last * min(max(1, count), most)
        sum -= last
      default: break
      }
      item = min(item, most)
      sum += item
      last = isInClass ? last + item : item
    }
    return min(most, outer.reduce(sum, +))
  }

  /// A character of UTF-8 takes several ranges of bytes, and a class such as `\pL` hundreds.
  private static let anyCharacter = 10
  private static let unicodeClass = 1_500
}
