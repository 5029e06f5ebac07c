import Cluster
import Consensus
import Inspection
import Membership
import Primitives
import Problems

/// The problems in the leader's view of the cluster. Every node has that view, so none reports them to another.
package struct ConsensusProblems {
  package typealias Found = MeshHealth.Facts.HostProblem

  private let view: ClusterView
  private let votersWanted: Int

  package init(_ view: ClusterView, of local: ClusterLocal) {
    self.view = view
    votersWanted = view.control.settings.voters ?? local.votersWanted
  }

  /// Causes come before their consequences.
  package var all: [Found] {
    // A node that the cluster rejects would wrongly see all other nodes as faulty.
    guard view.apart == nil else { return [] }
    let pollResult = view.health.pollResult
    return pollResult.refusals.map(problem) + ([outage] + pollResult.members.map(problem) + [singleVoter]).compactMap(\.self)
  }

  private func problem(_ refusal: Refusal) -> Found {
    let node = refusal.node
    guard refusal.kind != .copy else {
      let holder = view.control.nodes[node]?.address ?? view.member(node)?.address.host ?? "another address"
      let text = "\(node) runs twice: the member is at \(holder), and the one at \(refusal.host) is refused"
      return Found(Problem(.nodeRefused, text, scope: .local, remedy: FencingReason.copyRemedy), at: [])
    }
    let verdict = refusal.kind == .refusing ? "refuses \(view.raft.leader ?? view.raft.local)" : "is refused"
    let text =
      "\(view.hasBegun ? "" : "The cluster has not begun: ")\(node) runs at \(refusal.host) and \(verdict): \(refusal.reason)"
    // Refusing a node that departs is no fault, unless it is a voter that a quorum recovery has left out.
    let isIntended = view.isDeparting(node) && QuorumRecovery.formerAuthorities(of: node, in: view.control).isEmpty
    return Found(Problem(.nodeRefused, text, severity: isIntended ? .info : .error, scope: .local), at: [node.string])
  }

  private var outage: Found? {
    guard let (cause, remedy) = view.outage else { return nil }
    let age = view.health.outage.map { UInt64($0.duration.inMilliseconds) }
    guard view.health.outage?.leaderElsewhere == nil else {
      return Found(Problem(.nodeLagging, cause, scope: .local, remedy: remedy), at: [view.raft.local.string], age: age)
    }
    return Found(
      Problem(.noQuorum, "No quorum: \(cause)", scope: .local, remedy: remedy),
      at: view.raft.configuration.voters.map(\.string), age: age)
  }

  private func problem(_ member: MemberHealth) -> Found? {
    guard let trouble = member.trouble, view.refusal(of: member.name) == nil, view.isTrusted(member.name) else { return nil }
    // The leader's report of a node that is cut off may be stale, so also take the revision that the node has gossiped.
    let revisionInRegistry =
      trouble == .cutOff ? view.registry.progress(of: member.name, reported: nil)?.revisionServed ?? 0 : 0
    let revisions = member.report.map {
      "revision \(max($0.revisionServed, revisionInRegistry)), the cluster has \(view.health.pollResult.revision)"
    }
    let (text, remedy): (String, String) =
      switch trouble {
      case .cutOff:
        (
          "runs, but cannot reach the leader\(view.raft.leader.map { " \($0)" } ?? "")"
            + (revisions.map { "; it last served \($0)" } ?? ""),
          "run mesh-node check, which tests the ports and the MTU"
        )
      case .lagging: ("serves \(revisions ?? "an earlier revision")", "run mesh-node check on \(member.name)")
      case .diverged:
        (
          "has another history than the leader, and keeps it",
          "read its log; to discard that history, stop it, run mesh-node node forget \(member.name), and join it with an empty data directory"
        )
      }
    return Found(
      Problem(.nodeLagging, "\(member.name) \(text)", scope: .local, remedy: remedy), at: [member.name.string],
      age: UInt64(member.duration.inMilliseconds))
  }

  private var singleVoter: Found? {
    let voters = view.raft.configuration.voters
    guard voters.count == 1, votersWanted != 1, view.quorum.isReachable, view.isControlNode(view.raft.local) else { return nil }
    let remainingNodes = view.control.trust.nodes.filter { !view.isDeparting($0) }
    guard remainingNodes.count > 1 else { return nil }
    let controlNodes = remainingNodes.filter(view.isControlNode)
    let drained = controlNodes.filter { view.control.desiredState(of: $0) == .draining }.min()
    let remedy =
      controlNodes.count < 3
      ? "add a third host as a control node to survive the loss of one, or set \"voters\" to 1"
      : drained.map { "end the drain with mesh-node node undrain \($0)" } ?? "the votes return once three control nodes run"
    let text = "\(voters[0]) is the only voter: while it is down, nothing can be changed"
    return Found(Problem(.singleVoter, text, scope: .local, remedy: remedy), at: [voters[0].string])
  }
}
