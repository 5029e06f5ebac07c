import Testing

@testable import HTTPCodec

@Suite struct StatusReasonTests {
  @Test func `every registered status has a phrase`() {
    let registered: [ClosedRange<Int>] = [
      100...104, 200...208, 226...226, 300...305, 307...308, 400...418, 421...426, 428...429, 431...431, 451...451, 500...508,
      510...511,
    ]
    let named: [Int] = (100..<600).filter { StatusReason.phrase($0) != "Unknown" }
    #expect(named == Array(registered.joined()))
  }
}
