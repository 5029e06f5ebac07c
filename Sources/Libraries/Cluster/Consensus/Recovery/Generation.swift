/// The number of recoveries in a history. It is the upper part of Raft's term, so every log and snapshot has it without a field of its
/// own, and a recovered log is later than any that the former voters can write.
public struct Generation: Hashable, Comparable, Sendable {
  /// Thirty years of an election every second.
  private static let terms: UInt64 = 1_000_000_000

  public let number: UInt64

  public init(_ number: UInt64) { self.number = number }

  init(of term: Term) { number = term.number / Self.terms }

  /// The term with which the next generation begins.
  var end: Term { Term((number + 1) * Self.terms) }

  public static func < (a: Generation, b: Generation) -> Bool { a.number < b.number }
}

extension ControlState {
  public var generation: Generation { Generation(of: applied.term) }
}
