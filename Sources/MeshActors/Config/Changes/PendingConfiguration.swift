import Consensus

/// Predicts the configuration that results once the changes still in flight are applied.
///
/// With the prediction, a change need not wait until the previous change is committed. The change is validated against the
/// predicted state, and its log entry names the predicted revision. If the prediction turns out to be wrong, the entry is
/// rejected when it is applied.
struct PendingConfiguration {
  private var state: ControlState?
  private var underWay = 0
  /// Incremented when the predicted state is discarded, so that `settle` ignores earlier changes.
  private(set) var generation: UInt64 = 0

  /// The state to decide the next change on.
  func base(_ current: ControlState) -> ControlState { state ?? current }

  /// Records a change appended to the Raft log at `place`. Returns the value to pass to `settle`.
  mutating func note(_ change: ObjectTransaction, at place: LogIndex, over current: ControlState) -> UInt64 {
    underWay += 1
    if state == nil, underWay == 1 { state = current }
    // A change validated against another state voids the prediction. Later ones use the applied state, and may be refused.
    if state?.revision == change.expectedRevision { state?.applyPending(change, at: place) } else { state = nil }
    return generation
  }

  /// Records that a change was committed as predicted. The prediction is dropped once no change is pending.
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
