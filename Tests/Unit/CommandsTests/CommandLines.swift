@testable import Commands

extension Invocation {
  init(line: String) { self.init(line.split(separator: " ").map(String.init)) }
}

extension Arguments {
  /// Parses what follows `mesh-node`.
  init(line: String) throws(UsageError) {
    switch Invocation(line: line).target {
    case .command(let command, let words): try self.init(words, for: command)
    case .unknown(let word, let parent): throw UsageError(Hints.refusal(ofCommand: word, under: parent))
    case .overview, .parent: throw UsageError("the line names no command")
    }
  }
}

/// The message of the usage error that `body` throws.
func refusal(_ body: () throws -> Any?) -> String? {
  do { _ = try body() } catch { return (error as? UsageError)?.message }
  return nil
}
