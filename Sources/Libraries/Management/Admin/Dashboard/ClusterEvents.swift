import Cluster
import Consensus
import Membership
import MeshActors
import Primitives

/// Derives events for the dashboard's history by comparing two views of the cluster.
public enum ClusterEvents {
  /// - Parameters:
  ///   - isNew: whether this node has just started. Members that it sees for the first time then cause no event, as they are not new.
  ///   - milliseconds: the current time, since 1970.
  public static func between(_ old: ClusterView, _ new: ClusterView, isNew: Bool, at milliseconds: UInt64) -> [ClusterEvent] {
    var events: [ClusterEvent] = []
    for (member, before) in new.memberChanges(since: old) where member.name != new.raft.local && (before != nil || !isNew) {
      events.append(.member(member.name.string, is: "\(member.state)", at: milliseconds))
    }
    events += roles(new.control, after: old.control)
    let revisions = new.control.revisions.later(than: old.control.revision) ?? []
    if revisions.count <= DashboardLimits.revisionsRecordedMax {
      events += revisions.map { .revision($0.number.number, by: $0.author, at: milliseconds) }
    }
    return events
  }

  /// Roles that have moved, with the time of their assignment.
  static func roles(_ new: ControlState, after old: ControlState? = nil) -> [ClusterEvent] {
    Role.allCases.compactMap { role in
      let state = new.roles[role]
      guard state.epoch != (old?.roles[role].epoch ?? .zero) else { return nil }
      return .role("\(role)", to: state.holder?.string, epoch: state.epoch.number, because: state.reason, at: state.assignedAt)
    }
  }
}
