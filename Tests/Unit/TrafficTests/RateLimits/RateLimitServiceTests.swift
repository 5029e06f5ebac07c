import SnapshotModel
import Testing

@testable import Traffic

// `envoy.service.ratelimit.v3`, by the numbers of its fields.

@Test func `a question to a rate-limit service has its descriptors in order`() {
  let entries = [("PATH", "/"), ("user", "a")].map { RateLimitDescriptor.Entry(key: bytes($0.0), value: bytes($0.1)) }
  let request = RateLimitRequest(domain: "d", descriptors: entries.map { RateLimitDescriptor([$0]) })
  let first: [UInt8] = [0x12, 11, 0x0A, 9, 0x0A, 4] + bytes("PATH") + [0x12, 1] + bytes("/")
  let second: [UInt8] = [0x12, 11, 0x0A, 9, 0x0A, 4] + bytes("user") + [0x12, 1] + bytes("a")
  #expect(request.encoded == [0x0A, 1] + bytes("d") + first + second)
}

@Test func `an answer without limits, and one that is none, say so`() throws {
  #expect(try RateLimitResponse(parsing: []) == RateLimitResponse())
  #expect(throws: (any Error).self) { try RateLimitResponse(parsing: [0x12, 9, 1]) }
  let unlimited = try RateLimitResponse(parsing: [0x08, 1, 0x12, 2, 0x08, 1])
  #expect(!unlimited.isOverLimit && unlimited.statuses.isEmpty)
}

@Test func `gRPC callers are told that their share is exhausted where the filter says so`() {
  var filter = RateLimitFilter(domain: "d")
  filter.refusesAsExhausted = true
  var response = RateLimitResponse()
  response.isOverLimit = true
  guard case .refused(let refusal) = filter.verdict(on: response) else { return #expect(Bool(false)) }
  #expect(refusal.answer.grpcStatus == 8 && refusal.answer.status == 429)
  #expect(filter.verdict(on: nil) == .goesOn(CheckResponse.Changes()))
}
