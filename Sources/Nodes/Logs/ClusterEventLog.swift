import Cluster
import Consensus
import Membership
import Primitives

/// Writes into the node's log what changed in the cluster, once.
struct ClusterEventLog {
  let log: NodeLog
  let node: NodeName
  /// The newest revision already logged by this or an earlier process.
  private var told: LogIndex

  init(_ log: NodeLog, node: NodeName, told: LogIndex) {
    self.log = log
    self.node = node
    self.told = told
  }

  mutating func tell(_ old: ClusterView, _ new: ClusterView) {
    for (member, _) in new.memberChanges(since: old) where member.name != node {
      let hasLeft = member.state == .left && !new.isStopped(member)
      let text = hasLeft ? "\(member.name) has left the cluster" : "\(member.name) is \(new.shownState(of: member))"
      if member.state == .dead { log.warning(text) } else { log.info(text) }
    }
    for role in Role.allCases where old.control.roles[role].epoch != new.control.roles[role].epoch {
      let state = new.control.roles[role]
      log.info("role \(role): \(state.holder?.string ?? "nobody"), epoch \(state.epoch) (\(state.reason))")
    }
    if old.raft.leader != new.raft.leader {
      log.info("Raft leader: \(new.raft.leader?.string ?? "none"), term \(new.raft.term)")
    }
    if let fault = new.failure, fault.stopsVoting != old.failure?.stopsVoting {
      (fault.stopsVoting ? log.error : log.warning)(fault.sentence(about: "this node"))
    }
    for line in configurationLines(new.control) { log.info(line) }
  }

  /// The changes and the author of each revision.
  mutating func configurationLines(_ control: ControlState) -> [String] {
    guard control.revision > told else { return [] }
    defer { told = control.revision }
    guard let later = control.revisions.later(than: told), later.count <= LogLimits.revisionsToldMax else {
      return ["configuration: caught up with revision \(control.revision), \(control.objects.count) objects"]
    }
    return later.map { revision in
      let named = revision.changes.prefix(LogLimits.objectsNamedMax).map { change in
        let action =
          if change.before == nil { "created" } else if control.objects[change.key] == nil { "deleted" } else { "configured" }
        let place = change.key.namespace.isEmpty ? "" : "\(change.key.namespace)/"
        return "\(change.key.kind) \(place)\(change.key.name) \(action)"
      }
      let rest = revision.changes.count - named.count
      return "revision \(revision.number) by \(revision.author): \(named.joined(separator: ", "))"
        + (rest > 0 ? " and \(rest) more" : "")
    }
  }
}
