import HTTPCodec
import Networking
import Primitives
import Testing

@testable import Proxy

@Suite struct OutputBufferTests {
  @Test(arguments: [false, true]) func `parts of any length arrive in order at a peer that reads now and then`(chunked: Bool)
    throws
  {
    let (near, far) = try Socket.pair()
    let stream = ByteStream(Socket(adopting: near))
    let peer = Socket(adopting: far)
    var random = SeededGenerator(seed: 3)
    var output = OutputBuffer()
    var (expected, received, room) = ([UInt8](), [UInt8](), [UInt8](repeating: 0, count: 1 << 20))
    var wroteThrough = 0
    func read() {
      while case .bytes(let count) = room.withUnsafeMutableBytes({ peer.read(into: $0) }) { received += room[..<count] }
    }
    for part in UInt8.min...200 {
      let body = [UInt8](repeating: part, count: random.index(below: random.chance(0.5) ? 200 : 120_000))
      if chunked { ChunkedEncoder.write(body.span, into: &expected) } else { expected += body }
      if body.withUnsafeBufferPointer({ output.appendBody($0, chunked: chunked, to: stream) }) { wroteThrough += 1 }
      if random.chance(0.3) { read() }
      if random.chance(0.5) { _ = output.flush(to: stream) }
    }
    while output.flush(to: stream) == .wouldBlock { read() }
    read()
    let isSame = received == expected
    #expect(isSame && wroteThrough > 0)
  }
}
