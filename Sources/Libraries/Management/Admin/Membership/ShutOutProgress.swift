import Consensus
import Primitives

/// Tells when this node has applied the two entries that shut another out: the one that forgets it, and the one that denies its name.
///
/// Under a leader of version 0.2, a commit returns before this node has applied it. Between the two entries, the node seems gone
/// although it can still come back.
struct ShutOutProgress {
  private let node: NodeName
  /// Where its latest CA was added before it was forgotten.
  private let lastAdded: LogIndex?

  init(of node: NodeName, from before: ControlState) {
    (self.node, lastAdded) = (node, before.trust.anchors(of: node).map(\.added).max())
  }

  func isApplied(in state: ControlState) -> Bool {
    state.posture(of: node) == .gone && !state.trust.anchors(of: node).contains { $0.added <= lastAdded ?? .zero }
  }
}
