import Primitives
import Protobuf
import Testing

@Suite struct ProtobufTests {
  /// Fields as text, nested messages unread.
  private func fields(_ bytes: [UInt8]) throws -> [String] {
    var reader = ProtobufReader(bytes[...])
    var result: [String] = []
    while let field = try reader.next() {
      result.append("\(field.number)=" + (field.unsigned.map { "\($0)" } ?? String(decoding: field.bytes ?? [], as: UTF8.self)))
    }
    return result
  }

  @Test func writesWhatTheProtobufDocumentationShows() {
    var message = ProtobufWriter()
    message.write(1, 150)
    message.write(2, "testing")
    message.write(3) { $0.write(1, 150) }
    #expect(message.bytes == [0x08, 0x96, 0x01, 0x12, 7] + Array("testing".utf8) + [0x1A, 3, 0x08, 0x96, 0x01])
  }

  @Test func leavesOutZerosAndEmptyTextsButNoMessage() {
    var message = ProtobufWriter()
    message.write(1, 0)
    message.write(2, "")
    message.write(3) { _ in }
    #expect(message.bytes == [0x1A, 0])
  }

  @Test func readsFixedAndPaddedNumbers() throws {
    let bytes: [UInt8] = [0x09, 1, 0, 0, 0, 0, 0, 0, 0x80, 0x15, 2, 0, 0, 1, 0x18, 0x85, 0x80, 0x00]
    #expect(try fields(bytes) == ["1=\(UInt64(1) << 63 | 1)", "2=\(1 << 24 | 2)", "3=5"])
    #expect(try fields([0x08] + Array(repeating: 0xFF, count: 9) + [1]) == ["1=\(UInt64.max)"])
  }

  @Test(arguments: [
    ([0x12, 5, 0x61], ProtobufError.truncated), ([0x08], .truncated), ([0x08, 0x80], .truncated), ([0x0D, 1, 2], .truncated),
    ([0x0B], .malformed), ([0x00, 1], .malformed), ([0x08] + Array(repeating: 0x80, count: 11), .malformed),
  ])
  func refusesWhatNoEncoderWrites(_ bytes: [UInt8], _ error: ProtobufError) {
    #expect(throws: error) { try fields(bytes) }
  }

  @Test func readsBackWhatItWroteAndStopsAtAnyBytes() throws {
    var random = SeededGenerator(seed: 11)
    for _ in 0..<2_000 {
      let numbers = (0..<Int.random(in: 0..<6, using: &random)).map { _ in
        (
          Int.random(in: 1..<1 << 29, using: &random),
          UInt64.random(in: 1...(.max), using: &random) >> UInt64.random(in: 0..<63, using: &random) | 1
        )
      }
      var message = ProtobufWriter()
      for (field, value) in numbers { message.write(field, value) }
      #expect(try fields(message.bytes) == numbers.map { "\($0)=\($1)" })
      var broken = message.bytes
      for index in broken.indices where Int.random(in: 0..<4, using: &random) == 0 {
        broken[index] = .random(in: 0...255, using: &random)
      }
      _ = try? fields(broken)
    }
  }
}

@Suite struct GRPCMessagesTests {
  @Test func findsMessagesHoweverTheirBytesArrive() throws {
    let sent = [[1, 2, 3], [], Array(repeating: 7, count: 300)].map { $0.map(UInt8.init) }
    var messages = GRPCMessages(limit: 300)
    var found: [[UInt8]] = []
    for byte in sent.flatMap(GRPCMessages.framed) {
      messages.append([byte])
      while let message = try messages.next() { found.append(message) }
    }
    #expect(found == sent)
  }

  @Test func refusesWhatIsTooLongBeforeItHasArrived() {
    var messages = GRPCMessages(limit: 10)
    messages.append([0, 0, 0, 0, 11])
    #expect(throws: GRPCMessages.Failure.tooLong(11)) { try messages.next() }
  }

  @Test func refusesCompressedMessages() {
    var messages = GRPCMessages(limit: 10)
    messages.append([1, 0, 0, 0, 0])
    #expect(throws: GRPCMessages.Failure.compressed) { try messages.next() }
  }
}
