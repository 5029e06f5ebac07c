/// Decides which process keeps the connection when several claim the same node name. Incarnation numbers only distinguish them:
/// they come from wall clocks, so their order means nothing.
package struct NameClaim: Sendable, Equatable {
  private var holder: UInt64?
  /// The previous holder of the name. If it reconnects, it was alive all along.
  private var displaced: UInt64?
  /// The incarnation that took the name from a process that was still alive.
  private var rival: UInt64?

  package init() {}

  /// Whether this incarnation may take over the node name although its current holder still responds.
  ///
  /// - Parameter isAtHoldersAddress: whether the claimant has the holder's address. If so, it counts as a restart of the holder.
  package func yields(to incarnation: UInt64, isAtHoldersAddress: Bool) -> Bool {
    let isRestartOfHolder = isAtHoldersAddress && incarnation != rival
    return incarnation == holder || incarnation == displaced || isRestartOfHolder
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
