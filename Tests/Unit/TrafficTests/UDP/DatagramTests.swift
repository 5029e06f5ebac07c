import Testing
import Traffic

@Suite struct DatagramTests {
  @Test func `lengths take the shortest variable-length integer`() {
    #expect(DatagramCapsules.header(forPayloadOf: 62) == [0, 63, 0])
    #expect(DatagramCapsules.header(forPayloadOf: 63) == [0, 0x40, 64, 0])
    #expect(DatagramCapsules.header(forPayloadOf: 16383) == [0, 0x80, 0, 0x40, 0, 0])
  }

  @Test func `capsules of other types and contexts are skipped`() throws {
    var reader = DatagramCapsules()
    reader.append([0x17, 3, 1, 2])
    #expect(try reader.next() == nil)
    reader.append([3, 0, 2, 2, 9, 0, 1, 0, 0, 2, 0, 7])
    let found = [try reader.next(), try reader.next(), try reader.next()]
    #expect(found == [[], [7], nil])
  }

  @Test(arguments: [[0, 0], [0, 0x80, 1, 0, 1]] as [[UInt8]])
  func `a datagram without a context, or too long for UDP, ends the stream`(bytes: [UInt8]) {
    var reader = DatagramCapsules()
    reader.append(bytes)
    #expect(throws: DatagramCapsules.Malformed.self) { try reader.next() }
  }

  @Test func `a flow of DNS is over with its last answer, however often one is repeated`() {
    func message(_ id: UInt8) -> [UInt8] { [0, id] + [UInt8](repeating: 0, count: 10) }
    var questions = PendingDNSQueries()
    for id: UInt8 in [1, 2, 1] { questions.asked(message(id)) }
    let ends = ([1, 1, 3, 2] as [UInt8]).map { questions.answered(message($0)) }
    #expect(ends == [false, false, false, true])
  }
}
