import Testing

@testable import Primitives

/// Files as editors, shells and other programs save them.
@Suite struct SavedTextTests {
  private static let text = "name: Zoë\nface: 😀\n"

  private static func utf16(_ text: String, isBigEndian: Bool, mark: Bool) -> [UInt8] {
    ((mark ? [0xFEFF] : []) + Array(text.utf16)).flatMap { unit in
      let (high, low) = (UInt8(unit >> 8), UInt8(unit & 0xFF))
      return isBigEndian ? [high, low] : [low, high]
    }
  }

  @Test(arguments: [
    ("UTF-8", Array(text.utf8)), ("with a mark", [0xEF, 0xBB, 0xBF] + text.utf8),
    ("CRLF", Array(text.replacing("\n", with: "\r\n").utf8)), ("CR", Array(text.replacing("\n", with: "\r").utf8)),
    ("UTF-16 LE with a mark", utf16(text, isBigEndian: false, mark: true)),
    ("UTF-16 BE with a mark", utf16(text, isBigEndian: true, mark: true)),
    ("UTF-16 LE", utf16(text, isBigEndian: false, mark: false)), ("UTF-16 BE", utf16(text, isBigEndian: true, mark: false)),
    ("UTF-16 with CRLF", utf16(text.replacing("\n", with: "\r\n"), isBigEndian: false, mark: true)),
  ])
  func `one text comes out of every way to save it`(name: String, bytes: [UInt8]) throws {
    #expect(String(decoding: try SavedText.utf8(bytes), as: UTF8.self) == Self.text, "\(name)")
  }

  @Test func `marks go where files were put together, and stay within a line`() throws {
    let mark = "\u{FEFF}"
    let text = Array("\(mark)a\r\n\(mark)b\(mark)c\n".utf8)
    #expect(String(decoding: try SavedText.utf8(text), as: UTF8.self) == "a\nb\(mark)c\n")
    #expect(try SavedText.utf8([]).isEmpty)
    #expect(try SavedText.utf8([0x61]) == [0x61])
  }

  @Test func `a letter of another encoding is named with its place`() {
    let long = Array("# é\r\nkey: value\r\n".utf8) + Array("city: K".utf8) + [0xF6] + Array("ln\n".utf8)
    let error = #expect(throws: SavedTextError.self) { try SavedText.utf8(long) }
    #expect(error?.description == "3:8: the byte 0xF6 ('ö' in Windows-1252) is not UTF-8: save the file as UTF-8")
    #expect(throws: SavedTextError.self) { try SavedText.utf8([0x61, 0x3A, 0x81]) }
  }

  @Test(arguments: [
    [0xFF, 0xFE, 0x61], [0xFF, 0xFE, 0x3D, 0xD8], [0xFF, 0xFE, 0x3D, 0xD8, 0x61, 0], [0xFE, 0xFF, 0xDE, 0, 0, 0x61],
    [0xFE, 0xFF, 0, 0x61, 0xDE, 0],
  ])
  func `half of a UTF-16 character is refused`(bytes: [UInt8]) {
    let error = #expect(throws: SavedTextError.self) { try SavedText.utf8(bytes) }
    #expect(error?.reason.contains("half of a character") == true)
  }

  @Test func `random bytes give UTF-8 or an error`() {
    var generator = SeededGenerator(seed: 16)
    let alphabet: [UInt8] = [0, 0, 0x0A, 0x0D, 0x61, 0xC3, 0xA9, 0xD8, 0xDC, 0xEF, 0xBB, 0xBF, 0xFE, 0xFF]
    for _ in 0..<5_000 {
      let bytes = (0..<generator.index(below: 12)).map { _ in alphabet[generator.index(below: alphabet.count)] }
      guard let text = try? SavedText.utf8(bytes) else { continue }
      #expect(String(validating: text, as: UTF8.self) != nil)
      #expect(!text.contains(0x0D))
    }
  }
}
