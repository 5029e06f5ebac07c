import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Membership
import Primitives

/// Takes this node out of the cluster for good, or fails and keeps it in service.
struct Departure {
  let cluster: ClusterRuntime
  let nodeControl: any NodeControl
  let voteHandover: @Sendable (NodeName) -> VoteHandover
  let nodeMembership: NodeMembership

  private var name: NodeName { cluster.local.name }
  private var log: ControlLog { ControlLog(cluster: cluster) }

  /// After a success, the caller has to stop the node.
  func run() async throws -> [String: String] {
    let rejoining = "it stays out until: mesh-node start --rejoin --node \(name)"
    if cluster.view.exclusion != nil {
      try await nodeControl.recordDeparture()
      let words = """
        node \(name) stops; the cluster refuses it, and was not told
        if the members still list it, run on one of them: mesh-node node forget \(name)
        """
      return ["message": "\(words)\n\(rejoining)"]
    }
    let handover = voteHandover(name)
    // The margin is nil if this node is no voter.
    let margin = await handover.confirmedMargin()
    if let obstacle = margin.flatMap(obstacle) {
      throw AdminFailure(
        code: .conflict, message: "\(obstacle)\nnothing was changed: node \(name) stays in the cluster")
    }
    let wasDraining = cluster.view.control.desiredState(of: name) == .draining
    await cluster.setDeparting(true)
    do {
      try await log.commit(.setDesiredState(name, .leaving))
      try await handover.complete(as: .leaving, hadVote: margin != nil) { remainingNodes(in: $0).isEmpty }
      try await nodeControl.recordDeparture()
    } catch {
      var failure = AdminFailure(error)
      // The fault of a voter, such as a full disk, may show only once something is written.
      if failure.code == .timeout, let obstacle = await handover.confirmedMargin().flatMap(obstacle) {
        failure.message = obstacle
      }
      throw await stay(as: wasDraining ? .draining : .active, after: failure)
    }
    let warning = nodeMembership.warningOfOneVoter(without: name)
    return ["message": "node \(name) withdraws its workloads, tells the others and stops\n\(rejoining)\(warning)"]
  }

  /// The other nodes that stay in the cluster. That includes a node that has just rejoined and is still marked as leaving.
  private func remainingNodes(in view: ClusterView) -> [NodeName] {
    view.control.trust.nodes.filter { other in
      let hasRejoined = view.control.desiredState(of: other) == .leaving && view.member(other)?.state == .alive
      return other != name && (hasRejoined || !view.isDeparting(other))
    }.sorted()
  }

  /// Why this voter cannot leave, and what to do.
  private func obstacle(by margin: VoterMargin) -> String? {
    if margin.count < 0 { return "the mesh has no quorum: \(margin.statesOfDown); bring those voters back first" }
    guard margin.spares.isEmpty else { return nil }
    if margin.voters.count == 1, let other = remainingNodes(in: cluster.view).first {
      return "\(name) is the only voter, and no other node can take its vote; start or undrain a control node, "
        + "or remove the other nodes first, such as: mesh-node node forget \(other)"
    }
    guard let missing = margin.down.first?.name, let loss = margin.lossOfQuorum(without: name.string) else {
      return nil
    }
    return "\(loss); bring \(missing) back, or if it is gone for good: mesh-node node forget \(missing)"
  }

  /// Undoes a failed departure by restoring the desired state. Returns the failure, extended to say that the node stays.
  private func stay(as state: DesiredNodeState, after failure: AdminFailure) async -> AdminFailure {
    let isUndone = (try? await log.commit(.setDesiredState(name, state))) != nil
    await cluster.setDeparting(false)
    let rest = isUndone ? "" : "; if members shows it as leaving, that ends once the cluster has a quorum"
    return AdminFailure(
      code: failure.code, message: "\(failure.message)\nnode \(name) stays in the cluster\(rest)")
  }
}
