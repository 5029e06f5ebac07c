import Membership
import Primitives

extension ClusterRuntime {
  /// The view by which to decide whether all nodes know a command version. A node's registry entry has its version, and arrives a
  /// moment after the node is seen alive, so this waits a bounded time for such entries.
  public nonisolated func viewOnceHeard(forCommandVersion version: UInt16) async -> ClusterView {
    let deadline = ContinuousClock.now + ClusterLimits.versionTimeout
    while true {
      let view = view
      guard view.awaitsEntries(forCommandVersion: version), ContinuousClock.now < deadline, !Task.isCancelled else {
        return view
      }
      try? await Task.sleep(for: ClusterLimits.leaderPoll)
    }
  }
}

extension ClusterView {
  /// Whether a live node counts as older only by the lack of its entry, or by that of its previous process.
  public func awaitsEntries(forCommandVersion version: UInt16) -> Bool {
    nodes(belowCommandVersion: version).contains { node in
      guard let member = member(node), member.state.isLive else { return false }
      return registry.row(.node(node)).map { $0.version.incarnation < member.incarnation } ?? true
    }
  }

  /// For advice, which must not tell anybody to upgrade a live node whose entry is on its way.
  public func nodesToUpgradeOrStart(forCommandVersion version: UInt16) -> [NodeName] {
    nodes(belowCommandVersion: version).filter { member($0)?.state.isLive != true || registry.row(.node($0)) != nil }
  }
}
