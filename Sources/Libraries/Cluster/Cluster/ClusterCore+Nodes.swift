import ActorCluster
import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Acts on the log's node state: desired node states, gossip keys and the removal of dead nodes.
extension ClusterCore {
  /// Periodically checks conditions that no event signals.
  func keepHouse() {
    guard !isStopped else { return }
    loop.schedule(after: .seconds(1)) { [weak self] in self?.keepHouse() }
    // While nothing changes, a follower that sponsors no join skips most rounds.
    let isDue: Bool = publisher.countQuietLook()
    guard raft.isLeader || !newcomers.joins.isEmpty || isDue else { return }
    partFromTheShutOut()
    forgetTheRemoved()
    stayIfStarted()
    // No event signals that a follower has stopped responding, so poll for it.
    if raft.isLeader { candidatesChanged() }
    identifyCluster()
    lookAfterAdmissions()
    if !peers.isUpdateWaiting { updatePeers() }
    reportProgress()
  }

  func updatePeers() {
    let seedsChanged: Bool = peers.update(raft.state, hasLeader: leader != nil)
    let neighboursChanged: Bool = chooseNeighbours(among: livePeers)
    if neighboursChanged || seedsChanged { publish(.raft) }
  }

  /// Saves peer addresses soon: after the next crash, a new node may be the only member still at a known address.
  func updatePeersSoon() {
    peers.updateSoon(gap: batchGap * 2 + batchDelay, after: ClusterLimits.addressBookDelay + batchGap) { [weak self] in
      if let self, !isStopped { updatePeers() }
    }
  }

  func nodesChanged() {
    updatePeersSoon()
    takeDesiredState(raft.state.desiredState(of: local.name))
    membership.take(raft.state.gossipKeys.map { ($0.id, $0.bytes) })
    classesChanged()
    identityChanged()
    settleJoins()
    keys.follow(raft.state)
    partFromTheRemoved()
    partFromTheShutOut()
    forgetTheRemoved()
  }

  func classesChanged() {
    let classes = raft.state.nodeClasses
    membership.take(classes)
    keys.updatePairKeys(in: raft.state)
    registry.classify(classes)
  }

  func auditUngranted(_ changes: [RegistryChange]) {
    for entry in changes.compactMap(\.new) where entry.key.owner != local.name {
      guard case .workload(let workload) = entry.content,
        !raft.state.rights.mayHost(entry.key.owner, namespace: workload.namespace, account: workload.serviceAccount)
      else { continue }
      let identity = "\(workload.namespace)/\(workload.serviceAccount)"
      denied(
        DeniedAction(.node(entry.key.owner), mayNot: "publish the workload \(workload.name)", needs: "a grant for \(identity)"))
    }
  }

  /// Applies a desired state. A draining or leaving node publishes its workloads as leaving, and releases its roles.
  private func takeDesiredState(_ new: DesiredNodeState) {
    guard membershipStatus.take(new) else { return }
    takeRolesOrNot()
    ownEntries.republishWorkloads(in: membershipStatus.desiredState)
  }

  /// Makes this node active again if it was restarted after leaving permanently.
  private func stayIfStarted() {
    guard raft.state.desiredState(of: local.name) == .leaving, !membershipStatus.isDeparting, leader != nil else { return }
    proposeQuietly(.setDesiredState(local.name, .active))
  }

  func noteClock(of node: NodeName, lead: Int64) {
    linkLedger.noteClock(of: node, lead: lead)
    candidatesChanged()
    publish(.members)
  }

  /// Closes links to nodes that were removed from the log, which may have opened before this node learnt of the removal. A
  /// returning node must authenticate again.
  func partFromTheRemoved() {
    let (newlyKnown, replaced) = linkLedger.follow(raft.state.trust)
    // Recheck the links to newly known nodes, because two nodes without a log accept each other under any CA.
    if !newlyKnown.isEmpty {
      loop.schedule(after: .zero) { [weak self] in
        self?.publisher.publishPending()
        self?.links.judgeAgain(newlyKnown)
      }
    }
    for node in replaced where node != local.name {
      // After being offline, this node may learn only now that the name passed to the peer it is already linked to.
      guard newcomers.laterMembers[node] == nil else { continue }
      part(from: node, reason: "\(node) was removed from the cluster")
    }
  }

  /// An entry may be older than its node's upgrade, so only the process that has published it is refused.
  func refuseTheOutdated(_ entries: [RegistryEntry]) {
    for entry in entries {
      guard let denial = OutdatedPeer.denial(of: entry) else { continue }
      links.refuseProcess(of: entry.key.owner, incarnation: entry.version.incarnation, denial)
    }
  }

  func part(from node: NodeName, reason: String) {
    links.disconnect(node, reason: reason)
    guard let member = membership.member(node), member.state.isLive else { return }
    membership.feed(.peerLeaving(node, incarnation: member.incarnation))
  }

  /// Closes links to banned nodes. A node removed while running reconnects quickly, possibly before its name is barred.
  private func partFromTheShutOut() {
    guard raft.state.desiredStates.values.contains(.gone) else { return }
    let trustedNodes = raft.state.trust.nodes
    for node in linkLedger.linked.sorted() where raft.state.desiredState(of: node) == .gone && !trustedNodes.contains(node) {
      part(from: node, reason: "\(node) was shut out of the cluster")
    }
  }

  /// Drops dead members that are no longer in the log. A live node that is not in the log is still joining.
  private func forgetTheRemoved() {
    let trustedNodes = raft.state.trust.nodes
    guard trustedNodes.contains(local.name) else { return }
    registry.readmit(trustedNodes)
    for member in membership.members where member.name != local.name && !trustedNodes.contains(member.name) {
      guard !member.state.isLive else { continue }
      links.disconnect(member.name, reason: "\(member.name) was removed from the cluster")
      membership.forget(member.name)
      registry.forget(member.name)
    }
    // Also drop removed nodes' registry entries, which may have come from a peer that did not yet know of the removal.
    let strangers = registry.registry.ownersWithEntries.filter { $0 != local.name && !trustedNodes.contains($0) }
    let live = strangers.isEmpty ? [] : Set(livePeers)
    for owner in strangers where !live.contains(owner) { registry.forget(owner) }
  }
}

extension ControlState {
  /// The control and worker nodes. Nil until the first worker token, after which workers unknown to this replica may exist.
  var nodeClasses: NodeClasses? {
    guard !rights.admissions.controlKey.isEmpty else { return nil }
    let workers = rights.workers.map { name, grant in
      (name, NodeClasses.WorkerNode(host: nodes[name]?.address ?? "", grants: Set(grant.entries.map(\.description))))
    }
    return NodeClasses(
      controlNodes: trust.nodes.subtracting(rights.workers.keys), workerNodes: Dictionary(workers) { $1 })
  }
}
