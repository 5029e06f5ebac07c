import Consensus
import Membership
import Networking
import Primitives
import Transport

/// What the log says of nodes, and what follows from it here: postures, gossip keys, the forgetting of the dead.
extension ClusterCore {
  /// Looks from time to time at what no single event shows.
  func keepHouse() {
    guard !isStopped else { return }
    loop.schedule(after: .seconds(1)) { [weak self] in self?.keepHouse() }
    quietLooks += 1
    guard raft.isLeader || !newcomers.joins.isEmpty || quietLooks % (ClusterLimits.quietLooksMax + 1) == 1 else { return }
    partFromTheShutOut()
    forgetTheRemoved()
    stayIfStarted()
    // Whether the others still answer shows itself by no event.
    if raft.isLeader { candidatesChanged() }
    identifyCluster()
    lookAfterAdmissions()
    if !peerUpdates.isWaiting { updatePeers() }
    reportProgress()
  }

  func updatePeers() {
    let hasOtherPeers: Bool = peers.update(raft.state, hasLeader: leader != nil)
    if chooseNeighbours(among: livePeers) || hasOtherPeers { publish(.raft) }
  }

  /// A newcomer may be the only member left at a known address after the next crash.
  func updatePeersSoon() {
    peers.isStale = true
    peerUpdates.run(gap: newsGap * 2 + newsDelay, after: ClusterLimits.addressBookDelay + newsGap) { [weak self] in
      if let self, !isStopped { updatePeers() }
    }
  }

  func nodesChanged() {
    updatePeersSoon()
    takePosture(raft.state.posture(of: local.name))
    membership.take(raft.state.gossipKeys)
    classesChanged()
    identityChanged()
    settleJoins()
    if newcomers.controlKey != raft.state.rights.admissions.controlKey { newcomers.announcedSecret = [] }
    if raft.state.rights.demandsSignatures { proveMembership() }
    partFromTheRemoved()
    partFromTheShutOut()
    forgetTheRemoved()
  }

  func classesChanged() {
    let classes = raft.state.nodeClasses
    membership.take(classes, anchors: raft.state.trust.anchors)
    registry.classify(classes)
  }

  func auditUngranted(_ changes: [RowChange]) {
    for row in changes.compactMap(\.new) where row.key.owner != local.name {
      guard case .workload(let workload) = row.content,
        !raft.state.rights.mayHost(row.key.owner, namespace: workload.namespace, account: workload.serviceAccount)
      else { continue }
      let identity = "\(workload.namespace)/\(workload.serviceAccount)"
      denied(DeniedAct(.node(row.key.owner), mayNot: "publish the workload \(workload.name)", needs: "a grant for \(identity)"))
    }
  }

  /// A node that drains or goes looks to others as one whose workloads are leaving, and gives its roles back.
  private func takePosture(_ new: NodePosture) {
    guard new != posture else { return }
    posture = new
    takeRolesOrNot()
    for key in workloads.keys.sorted() {
      if let workload = workloads[key] { try? registry.publish(workload: shown(workload)) }
    }
  }

  /// A workload row as others are to see it.
  func shown(_ workload: WorkloadRow) -> WorkloadRow {
    guard posture != .active else { return workload }
    var row = workload
    row.health = .leaving
    return row
  }

  /// It left for good, and was started again.
  private func stayIfStarted() {
    guard raft.state.posture(of: local.name) == .leaving, !isDeparting, leader != nil else { return }
    proposeQuietly(.setPosture(local.name, .active))
  }

  func noteClock(of node: NodeName, lead: Int64) {
    clockLeads[node] = lead == 0 ? nil : lead
    candidatesChanged()
    publish(.members)
  }

  /// Ends the links with nodes that the log knows no longer: this node may have linked to them before it heard that they were forgotten.
  /// Who comes back proves anew that it may.
  func partFromTheRemoved() {
    let before = exchange(&trustedPeers, with: raft.state.trust)
    // Two nodes without a log accept each other under any CA.
    if case let unchecked = linkedNodes.filter({ trustedPeers.nodes.contains($0) && !before.nodes.contains($0) }),
      !unchecked.isEmpty
    {
      loop.schedule(after: .zero) { [weak self] in
        self?.publishPending()
        self?.links.judgeAgain(unchecked)
      }
    }
    for node in trustedPeers.nodesReplaced(since: before) where node != local.name {
      // A node that was away may hear only now that the name has gone to the node that it is linked with.
      guard newcomers.laterMembers[node] == nil else { continue }
      part(from: node, reason: "\(node) was removed from the cluster")
    }
  }

  func part(from node: NodeName, reason: String) {
    links.disconnect(node, reason: reason)
    guard let member = membership.member(node), member.state.isLive else { return }
    membership.feed(.peerLeaving(node, incarnation: member.incarnation))
  }

  /// A node that was forgotten while it runs is quick to come back: its link may be there before its name is denied to it.
  private func partFromTheShutOut() {
    guard raft.state.postures.values.contains(.gone) else { return }
    let known = raft.state.trust.nodes
    for node in linkedNodes.sorted() where raft.state.posture(of: node) == .gone && !known.contains(node) {
      part(from: node, reason: "\(node) was shut out of the cluster")
    }
  }

  /// The dead that the log knows no longer are no members; a live one is on its way in.
  private func forgetTheRemoved() {
    let known = raft.state.trust.nodes
    guard known.contains(local.name) else { return }
    registry.readmit(known)
    for member in membership.members where member.name != local.name && !known.contains(member.name) {
      guard !member.state.isLive else { continue }
      links.disconnect(member.name, reason: "\(member.name) was removed from the cluster")
      membership.forget(member.name)
      registry.forget(member.name)
    }
    // Rows of theirs may have come from a node that did not know it yet.
    let strangers = registry.registry.ownersWithRows.filter { $0 != local.name && !known.contains($0) }
    let live = strangers.isEmpty ? [] : Set(livePeers)
    for owner in strangers where !live.contains(owner) { registry.forget(owner) }
  }
}

extension ControlState {
  /// Nil until the first worker token. From then on a worker node may exist that this copy of the log does not have yet.
  var nodeClasses: NodeClasses? {
    guard !rights.admissions.controlKey.isEmpty else { return nil }
    let workers = rights.workers.map { name, grant in
      (name, NodeClasses.WorkerNode(host: nodes[name]?.address ?? "", grants: Set(grant.entries.map(\.description))))
    }
    return NodeClasses(
      controlNodes: trust.nodes.subtracting(rights.workers.keys), workerNodes: Dictionary(workers) { $1 })
  }
}
