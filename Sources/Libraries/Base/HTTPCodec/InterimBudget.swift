import Primitives

/// Limits the interim (1xx) responses to one request by their rate. No flow control covers them, and a long request may get a
/// `102 Processing` every second.
public struct InterimBudget: Sendable {
  public static let burst: Int = 100
  private static let perSecond: Double = 100

  private var count: Int = 0
  private var firstAt: Instant = .zero

  public init() {}

  /// Counts one response, and throws if it is part of a flood.
  public mutating func take(at now: Instant) throws(MessageError) {
    if count == 0 { firstAt = now }
    count += 1
    guard Double(count - Self.burst) <= (now - firstAt).inSeconds * Self.perSecond else {
      throw MessageError(.tooManyInterimResponses, status: 502)
    }
  }
}
