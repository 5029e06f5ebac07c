import Dispatch
import Glibc

/// What a test expected and did not get, in words.
public struct Unexpected: Error, CustomStringConvertible {
  public let description: String
  public init(_ description: String) { self.description = description }
}

/// How long a test waits for what has to come. Only a real failure takes so long, on however busy a machine.
public let testTimeout: Duration = .seconds(60)

extension DispatchTime {
  /// The end of `testTimeout`, for semaphores.
  public static var testTimeout: DispatchTime { .now() + .seconds(60) }
}

/// Asks again until `condition` gives a value. An error in it counts as not yet, and is told if it stays the last word.
///
/// Blocks its thread, so asynchronous code gets the functions below instead.
@_disfavoredOverload @discardableResult
public func eventually<Value>(
  _ what: String, within limit: Duration = testTimeout, _ condition: () throws -> Value?
) throws -> Value {
  var poller = Poller(what, limit)
  while true {
    do {
      if let value = try condition() { return value }
      poller.lastError = nil
    } catch { poller.lastError = error }
    poll(nil, 0, Int32(try poller.pause()))
  }
}

@_disfavoredOverload
public func eventually(_ what: String, within limit: Duration = testTimeout, _ condition: () throws -> Bool) throws {
  try eventually(what, within: limit) { try condition() ? () : nil }
}

@discardableResult
public func eventually<Value>(
  _ what: String, within limit: Duration = testTimeout, _ condition: () async throws -> Value?
) async throws -> Value {
  var poller = Poller(what, limit)
  while true {
    do {
      if let value = try await condition() { return value }
      poller.lastError = nil
    } catch { poller.lastError = error }
    try await Task.sleep(for: .milliseconds(poller.pause()))
  }
}

public func eventually(
  _ what: String, within limit: Duration = testTimeout, _ condition: () async throws -> Bool
) async throws {
  try await eventually(what, within: limit) { try await condition() ? () : nil }
}

/// Short pauses first, so that nothing quick is waited for long, and longer ones for what takes its time.
private struct Poller {
  private let what: String
  private let limit: Duration
  private let end: ContinuousClock.Instant
  private var milliseconds = 1
  var lastError: (any Error)?

  init(_ what: String, _ limit: Duration) {
    self.what = what
    self.limit = limit
    end = .now + limit
  }

  /// The next pause; throws when there was enough.
  mutating func pause() throws -> Int {
    guard ContinuousClock.now < end else {
      throw Unexpected("waited \(limit) for \(what)\(lastError.map { "; last error: \($0)" } ?? "")")
    }
    defer { milliseconds = min(20, milliseconds * 2) }
    return milliseconds
  }
}
