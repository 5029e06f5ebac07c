/// Decides which of several processes with one node's name gets the link. Incarnations only tell them apart: they come from wall
/// clocks, so their order means nothing.
package struct NameClaim: Sendable, Equatable {
  private var holder: UInt64?
  /// The holder before the present one. If it comes back, it has lived all along.
  private var displaced: UInt64?
  /// It has taken the name from a process that lived.
  private var rival: UInt64?

  package init() {}

  /// Whether a process takes the name from a holder that still answers.
  ///
  /// - Parameter isAtHoldersAddress: it is then taken for the holder's restart.
  package func yields(to incarnation: UInt64, isAtHoldersAddress: Bool) -> Bool {
    incarnation == holder || incarnation == displaced || isAtHoldersAddress && incarnation != rival
  }

  package mutating func grant(to incarnation: UInt64) {
    guard incarnation != holder else { return }
    if incarnation == displaced {
      rival = holder
      displaced = nil
    } else if holder != rival {
      displaced = holder
    }
    holder = incarnation
  }
}
