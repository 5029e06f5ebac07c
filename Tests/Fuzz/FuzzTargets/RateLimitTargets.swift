import SnapshotModel
import Traffic

/// Any bytes as the answer of a rate-limit service: what clients are told of their limits are values that a field can have.
func fuzzRateLimitResponse(_ bytes: [UInt8]) {
  guard var response = try? RateLimitResponse(parsing: bytes[...]) else { return }
  response.responseFields = []
  var filter = RateLimitFilter(domain: "d")
  filter.addsRateLimitHeaders = true
  let values: [[UInt8]]
  switch filter.verdict(on: response) {
  case .goesOn(let changes): values = changes.responseFields.map(\.value)
  case .refused(let refusal): values = refusal.fields.map(\.value)
  }
  promise(values.joined().allSatisfy { (0x20..<0x7F).contains($0) }, "a service cannot end a field, nor begin another one")
  promise(response.isOverLimit || values.isEmpty || values.count == 3, "a limit is told by three fields")
}
