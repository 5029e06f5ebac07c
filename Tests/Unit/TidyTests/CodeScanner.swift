import Glibc

/// Takes comments and texts out of Swift source, so that only code is judged. What is interpolated into a text is code.
struct CodeScanner {
  private enum Context {
    /// Open parentheses; the closing one too many ends an interpolation.
    case code(parentheses: Int)
    case text(isLong: Bool, hashes: Int)
  }

  /// With a zero at the end, as C has texts.
  private let bytes: [UInt8]
  private let end: Int
  private var at = 0
  private var contexts = [Context.code(parentheses: 0)]
  private var kept: [UInt8] = []

  /// The code of each line; texts are empty.
  static func lines(of source: [UInt8]) -> [Substring] {
    var scanner = CodeScanner(bytes: source)
    scanner.run()
    return pieces(of: scanner.kept, between: "\n")
  }

  private init(bytes: [UInt8]) {
    self.bytes = bytes + [0]
    end = bytes.count
    kept.reserveCapacity(bytes.count)
  }

  private mutating func run() {
    while at < end {
      switch contexts[contexts.count - 1] {
      case .code(let parentheses): readCode(parentheses)
      case .text(let isLong, let hashes): readText(isLong, hashes)
      }
    }
  }

  /// Up to the next of these characters.
  private func run(before marks: String) -> ArraySlice<UInt8> {
    let count = bytes[at...].withUnsafeBytes { rest in
      rest.baseAddress.map { strcspn($0.assumingMemoryBound(to: CChar.self), marks) } ?? 0
    }
    return bytes[at..<(at + count)]
  }

  private mutating func readCode(_ parentheses: Int) {
    let plain = run(before: "/\"()")
    if !plain.isEmpty {
      kept += plain
      at = plain.endIndex
      return
    }
    switch bytes[at] {
    case UInt8(ascii: "/") where follows("//"):
      at = run(before: "\n").endIndex
      return
    case UInt8(ascii: "\""):
      let hashes = kept.reversed().prefix { $0 == UInt8(ascii: "#") }.count
      let isLong = follows("\"\"\"")
      kept.append(UInt8(ascii: "\""))
      contexts.append(.text(isLong: isLong, hashes: hashes))
      at += isLong ? 3 : 1
      return
    case UInt8(ascii: "("): contexts[contexts.count - 1] = .code(parentheses: parentheses + 1)
    case UInt8(ascii: ")"):
      if parentheses == 0, contexts.count > 1 {
        contexts.removeLast()
      } else {
        contexts[contexts.count - 1] = .code(parentheses: parentheses - 1)
      }
    default: break
    }
    kept.append(bytes[at])
    at += 1
  }

  private mutating func readText(_ isLong: Bool, _ hashes: Int) {
    let plain = run(before: "\\\"\n")
    if !plain.isEmpty {
      at = plain.endIndex
      return
    }
    let marks = String(repeating: "#", count: hashes)
    if bytes[at] == UInt8(ascii: "\\"), follows("\\\(marks)(") {
      contexts.append(.code(parentheses: 0))
      kept.append(UInt8(ascii: "("))
      at += hashes + 2
    } else if bytes[at] == UInt8(ascii: "\\"), hashes == 0 {
      if at + 1 < end, bytes[at + 1] == UInt8(ascii: "\n") { kept.append(bytes[at + 1]) }
      at += 2
    } else if bytes[at] == UInt8(ascii: "\""), follows((isLong ? "\"\"\"" : "\"") + marks) {
      contexts.removeLast()
      kept.append(UInt8(ascii: "\""))
      at += (isLong ? 3 : 1) + hashes
    } else {
      if bytes[at] == UInt8(ascii: "\n") { kept.append(bytes[at]) }
      at += 1
    }
  }

  private func follows(_ text: String) -> Bool { bytes[at...].starts(with: text.utf8) }
}

/// Includes the empty ones. Without the optimiser, `split` takes a minute for the source tree.
func pieces(of text: [UInt8], between separators: String) -> [Substring] {
  var copy = text + [0]
  return copy.withUnsafeMutableBytes { bytes in
    var rest = bytes.baseAddress?.assumingMemoryBound(to: CChar.self)
    var found: [Substring] = []
    while let piece = strsep(&rest, separators) { found.append(Substring(String(cString: piece))) }
    return found
  }
}
