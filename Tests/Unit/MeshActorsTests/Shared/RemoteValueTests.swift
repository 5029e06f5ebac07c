import Testing

@testable import MeshActors
@testable import Traffic
@testable import Transport

@Suite struct RemoteValueTests {
  /// As the receiver of a call gets it.
  private func argument<Value: Codable>(_ value: Value) throws -> Value {
    let writer = ValueWriter()
    try writer.append(value)
    return try ValueTape(writer.bytes, from: 0, count: 1).decodeChecked(Value.self, at: 0)
  }

  @Test func `a question for a negative number of requests is refused`() throws {
    #expect(throws: ValueError.numberOutOfRange) { try argument(PastRequestQuestion(limit: -1)) }
    #expect(try argument(PastRequestQuestion(limit: 100)).limit == 100)
  }

  @Test(arguments: [Int.min, -1, .max]) func `no number of a question for a loan may be extreme`(number: Int) throws {
    let usual = QuotaRequest(budget: [1], limit: Int(UInt32.max), seconds: 31_536_000)
    #expect(try argument(usual) == usual)
    for field in [\QuotaRequest.limit, \.seconds, \.credit, \.lent, \.window, \.waiting] {
      var ask = usual
      ask[keyPath: field] = number
      #expect(throws: ValueError.numberOutOfRange) { try argument(ask) }
    }
  }
}
