import Primitives
import Testing

@Suite struct FNV1aTests {
  @Test(arguments: [
    ("", 0xCBF2_9CE4_8422_2325 as UInt64), ("a", 0xAF63_DC4C_8601_EC8C), ("foobar", 0x8594_4171_F739_67E8),
  ])
  func `the bits are those of FNV-1a, however the bytes are given`(text: String, expected: UInt64) {
    let bytes = Array(text.utf8)
    let ofSpan = FNV1a.hash(bytes.span)
    #expect(ofSpan == expected)
    #expect(FNV1a.hash(text.utf8) == expected)
    var inParts = FNV1a()
    inParts.add(bytes.prefix(2))
    inParts.add(bytes.dropFirst(2))
    #expect(inParts.value == expected)
  }

  @Test func `the hash of a slot ignores case`() {
    let name = Array("FooBar".utf8)
    let hash = FNV1a.slotHash(ignoringCase: name.span)
    let plain: UInt64 = 0x8594_4171_F739_67E8
    #expect(hash == plain ^ (plain >> 29))
  }
}
