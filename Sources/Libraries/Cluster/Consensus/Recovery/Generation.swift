/// The number of quorum recoveries so far. It is the high part of the Raft term, so logs and snapshots need no extra field, and a
/// recovered log is newer than any that the former voters can write.
public struct Generation: Hashable, Comparable, Sendable {
  /// The Raft terms per generation, enough for one election per second for thirty years.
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
