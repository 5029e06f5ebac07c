import Consensus

/// What the configuration will be once the changes on their way through the log are applied.
///
/// So a change need not wait for the one before it: it is decided on what that one leads to, and its entry names the revision
/// that is foreseen. Should anything come out otherwise, the log refuses it.
struct PendingConfiguration {
  private var state: ControlState?
  private var underWay = 0
  /// Counts how often the forecast was dropped, so that `settle` ignores changes from before that.
  private var generation: UInt64 = 0

  /// The state to decide the next change on.
  func base(_ current: ControlState) -> ControlState { state ?? current }

  /// A change was put into the log at `place`. Returns what `settle` is to be told.
  mutating func note(_ change: ObjectTransaction, at place: LogIndex, over current: ControlState) -> UInt64 {
    underWay += 1
    if state == nil, underWay == 1 { state = current }
    // A change that was decided on another state ends the forecast. Later ones use the applied state, and may be refused.
    if state?.revision == change.expectedRevision { state?.applyPending(change, at: place) } else { state = nil }
    return generation
  }

  /// Notes that a change was committed as foreseen. The forecast ends with the last pending change.
  mutating func settle(_ noted: UInt64) {
    guard noted == generation else { return }
    underWay -= 1
    if underWay == 0 { state = nil }
  }

  mutating func forget() {
    state = nil
    underWay = 0
    generation &+= 1
  }
}
