import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Membership
import MeshActors
import Primitives
import Transport

/// Drains, removes and forgets nodes, and moves roles between them.
struct NodeMembership {
  let cluster: ClusterRuntime
  let otherSites: any OtherSites
  let gatewayVIPs: GatewayVIPs
  let voteHandover: @Sendable (NodeName) -> VoteHandover
  let gossipKeys: GossipKeys
  let joinSecretRotation: JoinSecretRotation
  let joinTokens: JoinTokens
  let serviceDirectory: ServiceDirectory

  private var log: ControlLog { ControlLog(cluster: cluster) }

  /// Parses the name of a node that gossip or the Raft log knows, or that `isFormerVoter` accepts.
  private func member(_ text: String, or isFormerVoter: (NodeName) -> Bool = { _ in false }) throws -> NodeName {
    let control = cluster.view.control
    guard let name = try? NodeName(text),
      cluster.view.member(name) != nil || control.nodes[name] != nil
        || control.trust.nodes.contains(name) || isFormerVoter(name)
    else { throw AdminFailure(code: .notFound, message: "there is no node '\(text)'; see: mesh-node members") }
    return name
  }

  func drain(_ request: NameRequest, isDraining: Bool) async throws -> [String: String] {
    let name = try member(request.name)
    if name != cluster.local.name { try WorkerNodeRefusal.check("drain another node", in: cluster) }
    let lost = isDraining ? await serviceDirectory.servicesLost(without: name) : []
    let handover = voteHandover(name)
    let margin = isDraining ? await handover.confirmedMargin() : nil
    try await store(isDraining: isDraining, of: name)
    let isWorker = cluster.view.control.rights.isWorker(name)
    guard isDraining else {
      return ["message": "\(name) is in service: it takes traffic\(isWorker ? "" : ", roles and votes")"]
    }
    // The drain is stored, and resumes once the cluster can make progress.
    let hasMoved = try await log.continuing(
      after: "\(name) drains all the same, and gives them up when others can take them; "
        + "to put it back into service: mesh-node node undrain \(name)"
    ) {
      try await handover.complete(as: .draining, hadVote: margin != nil) { !Self.hasSuccessor(name, $0) }
    }
    let warning =
      lost.isEmpty
      ? ""
      : "\nwarning: no other node has healthy instances of \(lost.joined(separator: ", ")); calls to their own addresses go on"
    let duties = hasMoved ? ", its roles and vote have moved" : "; it stays the only voter, as no other node can take its vote"
    let moved = isWorker ? "" : duties
    return [
      "message": "\(name) drains: its workloads get no new requests" + moved + warning
        + warningOfOneVoter(without: name, until: "\(name) is undrained")
    ]
  }

  /// A warning to append if exactly two active control nodes remain, of which only one can vote; otherwise empty.
  func warningOfOneVoter(without name: NodeName, until end: String = "a third control node has joined") -> String {
    let view = cluster.view
    if view.control.rights.isWorker(name) { return "" }
    // A node that leaves may not have applied its own departure yet.
    let staying = view.aliveNodes.filter {
      $0 != name && view.isControlNode($0) && view.control.desiredState(of: $0) == .active
    }
    guard staying.count == 2, view.raft.configuration.voters.count <= 2 else { return "" }
    return "\nwarning: the number of voters is always odd, so only one of \(staying[0]) and \(staying[1]) keeps its vote; "
      + "if that node fails before \(end), nothing can be changed until it returns"
  }

  /// Gateway VIPs need no quorum, so a node hands over its VIPs even if the drain cannot be stored.
  private func store(isDraining: Bool, of name: NodeName) async throws {
    do { try await log.commit(.setDesiredState(name, isDraining ? .draining : .active)) } catch {
      guard name == cluster.local.name, gatewayVIPs.isServedHere, !cluster.view.quorum.isReachable else { throw error }
      gatewayVIPs.drainsWithoutQuorum = isDraining
      let failure = AdminFailure(error)
      let effect = isDraining ? "hands its gateway VIPs to a node that is ready" : "can take gateway VIPs again"
      throw AdminFailure(code: failure.code, message: "\(failure.message)\nall the same, \(name) \(effect)")
    }
  }

  private static func hasSuccessor(_ name: NodeName, _ view: ClusterView) -> Bool {
    view.aliveNodes.contains { $0 != name && view.isControlNode($0) && view.control.desiredState(of: $0) == .active }
  }

  /// Removes a node that no longer runs, or that the cluster refuses, and rotates the gossip keys. With `force`, it also shuts
  /// out a running node, and revokes all keys and tokens that the node knows.
  func forget(_ request: ForgetRequest) async throws -> [String: String] {
    // Accept a former voter that is already removed: quorum recovery forgets those itself, and scripts do so too.
    let name = try member(request.name) { !QuorumRecovery.formerAuthorities(of: $0, in: cluster.view.control).isEmpty }
    guard name != cluster.local.name else {
      throw AdminFailure.invalid("\(name) is this node; end it with: mesh-node node leave --node \(name)")
    }
    if let state = cluster.view.member(name)?.state, state.isLive {
      if request.force == true { return try await shutOut(name) }
      let isRefused = cluster.view.refusal(of: name) != nil
      guard isRefused else {
        throw AdminFailure(
          code: .conflict,
          message: "\(name) is \(state); stop it first: mesh-node node leave --node \(name), or end its process; "
            + "to shut it out while it runs: mesh-node node forget --force \(name)")
      }
    }
    let nodesNotRenewed = try await remove(name)
    let rights = cluster.view.control.rights
    var forgotten = "\(name) is forgotten; it may come back as a new node with a \(rights.isWorker(name) ? "worker " : "")token"
    if !nodesNotRenewed.isEmpty {
      forgotten +=
        "\nwarning: \(nodesNotRenewed.map(\.string).joined(separator: ", ")) still had certificates that \(name) signed; "
        + "new connections with them fail until they are renewed: mesh-node cert list"
    }
    forgotten += warningOfOneVoter(without: name)
    guard request.force == true else {
      try await log.continuing(
        after: "\(name) is forgotten, but still knows the gossip key; run twice: mesh-node cluster rotate-gossip-key"
      ) { try await gossipKeys.rotateAll() }
      return ["message": forgotten]
    }
    let revoked = try await log.continuing(
      after:
        "\(name) is forgotten, but may still know keys; revoke the join tokens, and run: mesh-node cluster rotate-join-secret"
    ) {
      try await log.eventually("this node to forget \(name)") { view in !view.control.trust.nodes.contains(name) }
      return try await revokeKnowledge(of: name)
    }
    return ["message": "\(forgotten)\n\(revoked)"]
  }

  /// Takes a dead node out of the log. Returns the nodes that still have certificates that it signed.
  func remove(_ name: NodeName) async throws -> [NodeName] {
    try await markGone(name, awaiting: "\(name) to lose its vote") { !$0.raft.configuration.contains(name) }
    let nodesNotRenewed = await renewal(within: AdminLimits.renewalBeforeForgetting)
    try await log.continuing(after: Self.halfRemoved(name)) { try await log.commit(.forgetNode(name)) }
    return nodesNotRenewed
  }

  private static func halfRemoved(_ name: NodeName) -> String {
    "\(name) is marked as gone, but its removal is not complete; repeat this command"
  }

  /// Marks the node as gone and waits for the condition. If the wait fails, the node gets its former state back.
  private func markGone(_ name: NodeName, awaiting what: String, _ condition: (ClusterView) async -> Bool) async throws {
    let former = cluster.view.control.desiredState(of: name)
    try await log.commit(.setDesiredState(name, .gone))
    do { try await log.eventually(what, condition) } catch {
      try await log.continuing(after: Self.halfRemoved(name)) { try await log.commit(.setDesiredState(name, former)) }
      throw error
    }
  }

  /// Evicts a node that is still running and knows the join secret.
  private func shutOut(_ name: NodeName) async throws -> [String: String] {
    // Without a majority among the remaining voters, nothing could be committed after the eviction.
    try await markGone(name, awaiting: "a majority of the voters without \(name)") { $0.isMajority(without: name) }
    return try await log.continuing(after: Self.halfRemoved(name)) { try await evict(name) }
  }

  private func evict(_ name: NodeName) async throws -> [String: String] {
    // Revoke its tokens first, so that it cannot rejoin under another name, and again later for any it creates meanwhile.
    let tokens = try await joinTokens.revokeTokens(knownTo: name)
    _ = await renewal(within: AdminLimits.renewalBeforeEviction)
    var revoked: String
    // An in-flight proposal from the evicted node could restore its CA after the node was denied.
    repeat {
      try await forgetAndDeny(name)
      revoked = try await revokeKnowledge(of: name, tokens: tokens)
      try await log.eventually("\(name) to lose its vote") { !$0.raft.configuration.contains(name) }
    } while cluster.view.control.trust.nodes.contains(name)
    return [
      "message": "\(name) is shut out: nodes and workloads refuse it, and it comes back with a new token only\n\(revoked)"
        + warningOfOneVoter(without: name)
    ]
  }

  private func forgetAndDeny(_ name: NodeName) async throws {
    // Forgetting the node frees its name, which it may quickly reclaim before the name is denied.
    repeat {
      try await log.commit(.forgetNode(name))
      try await log.commit(.setDesiredState(name, .gone))
    } while cluster.view.control.trust.nodes.contains(name)
  }

  /// Invalidates the join secret and the token, gossip and Secret keys that a control node knows. Returns a message.
  ///
  /// - Parameter earlier: tokens that were revoked already.
  private func revokeKnowledge(of name: NodeName, tokens earlier: [JoinToken] = []) async throws -> String {
    let tokens = try await earlier + joinTokens.revokeTokens(knownTo: name)
    if cluster.view.control.rights.isWorker(name) {
      try await gossipKeys.rotateAll()
      return (tokens.isEmpty ? "" : "the token that it joined with is revoked\n")
        + "it could read the Secrets that its workloads use: replace their values if it is in the wrong hands"
    }
    var lines: [String] = []
    do { lines.append(try await joinSecretRotation.rotate()["message"] ?? "") } catch {
      try await gossipKeys.rotateAll()
      let reason = AdminFailure(error).message
      lines.append("warning: \(name) may still know the join secret (\(reason)); run: mesh-node cluster rotate-join-secret")
    }
    if !tokens.isEmpty { lines.append("all join tokens are revoked, as \(name) knew their keys") }
    if case let sites = otherSites.names(in: cluster.view.control).map(\.string), !sites.isEmpty {
      lines.append(
        "warning: \(name) knew the keys for the sites \(sites.joined(separator: ", ")); on both sides: mesh-node site remove NAME, then join again"
      )
    }
    let guests = Set(tokens.filter { $0.author == name.string }.flatMap(\.joined)).filter(cluster.view.isTrusted).sorted()
    if !guests.isEmpty {
      lines.append("tokens made at \(name) have let in \(guests.map(\.string).joined(separator: ", ")), which stay members")
    }
    lines.append("it could read the Secrets of the configuration: replace their values if it is in the wrong hands")
    return lines.joined(separator: "\n")
  }

  /// Waits until certificates are replaced that were signed by a node which is about to be forgotten. Returns the nodes that lag.
  func renewal(within limit: Duration) async -> [NodeName] {
    let deadline = ContinuousClock.now + limit
    var wait = RenewalWait()
    while true {
      let view = cluster.view
      let lagging = wait.lagging(toRenew: view.nodesToRenew, live: view.members.filter(\.state.isLive).map(\.name))
      if lagging.isEmpty || ContinuousClock.now >= deadline || Task.isCancelled { return lagging }
      try? await Task.sleep(for: .milliseconds(25))
    }
  }

  func transferRole(_ request: TransferRequest) async throws -> [String: String] {
    guard let role = Role.allCases.first(where: { $0.description == request.role }) else {
      throw AdminFailure.invalid(
        "there is no role '\(request.role)'; it is one of \(Role.allCases.map(\.description).joined(separator: ", "))")
    }
    let name = try member(request.node)
    guard !cluster.view.control.rights.isWorker(name) else {
      throw AdminFailure.invalid("\(name): \(Outcome.Reason.workerHoldsNoRole.words)")
    }
    guard cluster.view.member(name)?.state == .alive, cluster.view.control.desiredState(of: name) == .active else {
      throw AdminFailure(code: .conflict, message: "\(name) cannot take a role: it is not alive, or it drains")
    }
    try await log.commit(.transferRole(role, to: name))
    try await log.continuing(after: "the request is stored, so the role may still move; see: mesh-node roles") {
      try await log.eventually("\(name) to hold the role \(role)") { $0.control.roles[role].holder == name }
    }
    return ["message": "\(name) holds the role \(role), epoch \(cluster.view.control.roles[role].epoch)"]
  }
}
