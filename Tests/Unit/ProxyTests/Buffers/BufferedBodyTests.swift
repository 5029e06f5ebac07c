import Testing

@testable import Proxy

@Suite struct BufferedBodyTests {
  @Test(arguments: [1_000, 16_384, 131_072])
  func `a grown window leaves in order, in parts of one buffer`(frameBytes: Int) {
    var held = BufferedBody()
    var written: [UInt8] = []
    while written.count < 2 << 20 {
      let frame = [UInt8](repeating: UInt8(written.count % 251), count: frameBytes)
      frame.withUnsafeBufferPointer { held.append($0) }
      written += frame
    }
    var taken: [UInt8] = []
    while let part = held.takePart() {
      taken += part
      #expect(part.count <= ProxyLimits.bulkBufferBytes)
      #expect(held.count == written.count - taken.count)
    }
    #expect(taken == written)
  }
}
