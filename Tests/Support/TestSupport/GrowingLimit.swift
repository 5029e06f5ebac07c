/// For a time limit of the product that has to end one part of a test, and that another part has to beat.
///
/// `attempt` gets the limit in milliseconds. It gives nil when that other part was too late, and then runs again with four times
/// as much. So a quick machine waits little and a busy one passes, while what fails with every limit still fails.
public func withGrowingLimit<Value>(
  for what: String, fromMilliseconds first: Int, _ attempt: (Int) async throws -> Value?
) async throws -> Value {
  var limit = first
  while true {
    if let value = try await attempt(limit) { return value }
    guard limit < 3_000 else { throw Unexpected("even \(limit) ms were not enough for \(what)") }
    limit *= 4
  }
}
