import Cluster
import Consensus
import Membership
import MeshActors
import Networking
import Primitives
import Transport

/// Operations on nodes, tokens, roles and keys.
extension AdminRoutes {
  private static let timeout: Duration = .seconds(15)
  private var cluster: ClusterRuntime { node.cluster }

  // MARK: Tokens

  func createToken(_ request: TokenRequest) async throws -> TokenReply {
    let range = 1...UInt64(30 * 24 * 3600)
    guard range.contains(request.ttlSeconds), (1...ControlLimits.tokenUsesMax).contains(request.uses) else {
      throw AdminFailure(
        code: .invalid, message: "a token lives 1 second to 30 days and lets in 1 to \(ControlLimits.tokenUsesMax) nodes")
    }
    let view = cluster.view
    let live = view.members.filter(\.state.isLive)
    // This node first: the others may come and go.
    let local = live.filter { $0.name == node.node.name }
    // Then nodes with one address family: a node that lacks that family is refused before it joins.
    let others = live.filter { $0.name != node.node.name }.sorted { $0.hosts.all.count < $1.hosts.all.count }
    let contacts = (local + others).map { Seed(name: $0.name, address: $0.address, secondHost: $0.hosts.second) }
    let token = node.file.newToken(contacts: contacts, decided: view.control.settings)
    // A node that joins with a token has no join secret, from which the first gossip key is derived.
    if view.control.gossipKeys.isEmpty { try await rotateGossipKey() }
    let now = node.parts.clock.milliseconds()
    try await commit(
      .createToken(
        JoinToken(
          id: token.id, verifier: token.key, createdAt: now, expiresAt: now + request.ttlSeconds * 1000, uses: request.uses,
          author: node.node.name.string)))
    return TokenReply(id: "\(token.id)", token: token.text, expires: Self.time(milliseconds: now + request.ttlSeconds * 1000))
  }

  func tokens() -> [TokenInfo] {
    let now = node.parts.clock.milliseconds()
    return cluster.view.control.tokens.map { token in
      TokenInfo(
        id: "\(token.id)", state: token.refusal(at: now).map { $0 == .tokenExpired ? "expired" : "used" } ?? "valid",
        usesLeft: Int(token.usesLeft), expires: Self.time(milliseconds: token.expiresAt), author: token.author,
        joined: token.joined.map(\.string))
    }
  }

  func revokeToken(_ request: NameRequest) async throws -> [String: String] {
    guard let id = JoinTokenID(parsing: request.name), cluster.view.control.token(id) != nil else {
      throw AdminFailure(code: .notFound, message: "there is no join token '\(request.name)'; see: mesh-node token list")
    }
    try await commit(.revokeToken(id))
    return ["message": "token \(id) lets nobody in any more; nodes that it let in stay"]
  }

  // MARK: Nodes

  private func member(_ text: String) throws -> NodeName {
    let control = cluster.view.control
    guard let name = try? NodeName(text),
      cluster.view.member(name) != nil || control.nodes[name] != nil
        || control.trust.anchors.contains(where: { $0.node == name })
    else { throw AdminFailure(code: .notFound, message: "there is no node '\(text)'; see: mesh-node members") }
    return name
  }

  func drain(_ request: NameRequest, isDraining: Bool) async throws -> [String: String] {
    let name = try member(request.name)
    let lost = isDraining ? await servicesLost(without: name) : []
    try await commit(.setPosture(name, isDraining ? .draining : .active))
    guard isDraining else { return ["message": "\(name) takes traffic, roles and votes again"] }
    do {
      try await eventually("\(name) to give up its roles and its vote") { view in
        !Self.isBusy(name, view) || view.raft.configuration.voters == [name]
      }
    } catch let failure as AdminFailure {
      // The drain is stored, and goes on when the cluster can.
      throw AdminFailure(
        code: failure.code,
        message: "\(failure.message)\n\(name) drains all the same, and gives them up when others can take them; "
          + "to put it back into service: mesh-node undrain \(name)")
    }
    let warning = lost.isEmpty ? "" : "\nwarning: no other node has healthy instances of \(lost.joined(separator: ", "))"
    return ["message": "\(name) drains: its workloads get no new requests, its roles and vote have moved" + warning]
  }

  private static func isBusy(_ name: NodeName, _ view: ClusterView) -> Bool {
    view.raft.configuration.isVoter(name) || !view.control.roles.roles(heldBy: name).isEmpty
  }

  func depart() async -> [String: String] {
    var words = "node \(node.node.name) withdraws its workloads, tells the others and stops"
    do { try await cluster.depart(within: Self.timeout) } catch {
      words += "\nits vote and roles could not be moved first: \((error as? MeshError)?.message ?? "\(error)")"
    }
    // A supervisor of the process would restart it at once.
    node.parts.storage.set(StoredFact.departure, [1])
    await node.askToLeave()
    return ["message": words + "\nit stays out until: mesh-node start --rejoin --node \(node.node.name)"]
  }

  func forget(_ request: ForgetRequest) async throws -> [String: String] {
    let name = try member(request.name)
    guard name != node.node.name else {
      throw AdminFailure(code: .invalid, message: "\(name) is this node; end it with: mesh-node leave --node \(name)")
    }
    if let state = cluster.view.member(name)?.state, state.isLive {
      guard request.force == true else {
        throw AdminFailure(
          code: .conflict,
          message: "\(name) is \(state); stop it first: mesh-node leave --node \(name), or end its process; "
            + "to shut it out while it runs: mesh-node forget --force \(name)")
      }
      return try await shutOut(name)
    }
    try await commit(.setPosture(name, .gone))
    do {
      try await eventually("\(name) to lose its vote") { !$0.raft.configuration.contains(name) }
    } catch {
      try? await commit(.setPosture(name, .active))
      throw error
    }
    await renewal()
    try await commit(.forgetNode(name))
    let forgotten =
      "\(name) is forgotten; it may come back as a new node with a token, or with the join secret if all cluster files list it"
    guard request.force == true else {
      try await changeGossipKeys()
      return ["message": forgotten]
    }
    try await eventually("this node to forget \(name)") { view in !view.control.trust.anchors.contains { $0.node == name } }
    return ["message": "\(forgotten)\n\(try await revokeKnowledge(of: name))"]
  }

  /// Forgets a node that runs, and knows the join secret.
  private func shutOut(_ name: NodeName) async throws -> [String: String] {
    try await commit(.setPosture(name, .gone))
    do {
      // Nothing could be decided afterwards.
      try await eventually("a majority of the voters without \(name)") { $0.isMajority(without: name) }
    } catch {
      try? await commit(.setPosture(name, .active))
      throw error
    }
    // Before it loses its name, so that it takes no other; and again afterwards, for those that it makes meanwhile.
    let tokens = try await revokeAllTokens()
    await renewal()
    // Forgetting it frees its name, and it may be quick to take that again before it is denied.
    repeat {
      try await commit(.forgetNode(name))
      try await commit(.setPosture(name, .gone))
    } while cluster.view.control.trust.anchors.contains { $0.node == name }
    let revoked = try await revokeKnowledge(of: name, tokens: tokens)
    try await eventually("\(name) to lose its vote") { !$0.raft.configuration.contains(name) }
    return [
      "message": "\(name) is shut out: nodes and workloads refuse it, and it comes back with a new token only\n\(revoked)"
    ]
  }

  /// A member knows the keys of all tokens, of gossip and of the Secrets, and the join secret. Returns what to tell the operator.
  ///
  /// - Parameter earlier: tokens that were revoked already.
  private func revokeKnowledge(of name: NodeName, tokens earlier: [JoinToken] = []) async throws -> String {
    let tokens = try await earlier + revokeAllTokens()
    var lines: [String] = []
    do { lines.append(try await rotateJoinSecret()["message"] ?? "") } catch {
      try await changeGossipKeys()
      let reason = (error as? AdminFailure)?.message ?? (error as? MeshError)?.message ?? "\(error)"
      lines.append("warning: \(name) may still know the join secret (\(reason)); run: mesh-node rotate-join-secret")
    }
    if !tokens.isEmpty { lines.append("all join tokens are revoked, as \(name) knew their keys") }
    let guests = Set(tokens.filter { $0.author == name.string }.flatMap(\.joined)).filter(cluster.view.isTrusted).sorted()
    if !guests.isEmpty {
      lines.append("tokens made at \(name) have let in \(guests.map(\.string).joined(separator: ", ")), which stay members")
    }
    lines.append("it could read the Secrets of the configuration: replace their values if it is in the wrong hands")
    return lines.joined(separator: "\n")
  }

  /// Used ones, too: their keys still prove the nodes that they let in.
  private func revokeAllTokens() async throws -> [JoinToken] {
    let tokens = cluster.view.control.tokens
    for token in tokens { try await commit(.revokeToken(token.id)) }
    return tokens
  }

  /// Waits, not for long, until certificates are replaced that were signed by a node which is about to be forgotten.
  private func renewal() async {
    let deadline = ContinuousClock.now + .seconds(1)
    while ContinuousClock.now < deadline, !cluster.view.nodesToRenew.isEmpty { try? await Task.sleep(for: .milliseconds(25)) }
  }

  /// A forgotten node knows the present key, and the one before the newest is still accepted.
  private func changeGossipKeys() async throws {
    for _ in 0..<ControlLimits.gossipKeysMax { try await rotateGossipKey() }
  }

  // MARK: Roles and keys

  func transferRole(_ request: TransferRequest) async throws -> [String: String] {
    guard let role = Role.allCases.first(where: { $0.description == request.role }) else {
      throw AdminFailure(
        code: .invalid,
        message: "there is no role '\(request.role)'; it is one of \(Role.allCases.map(\.description).joined(separator: ", "))")
    }
    let name = try member(request.node)
    guard cluster.view.member(name)?.state == .alive, cluster.view.control.posture(of: name) == .active else {
      throw AdminFailure(code: .conflict, message: "\(name) cannot take a role: it is not alive, or it drains")
    }
    try await commit(.transferRole(role, to: name))
    try await eventually("\(name) to hold the role \(role)") { $0.control.roles[role].holder == name }
    return ["message": "\(name) holds the role \(role), epoch \(cluster.view.control.roles[role].epoch)"]
  }

  @discardableResult
  func rotateGossipKey() async throws -> [String: String] {
    // Another node may add one at the same time: then that one is the new key.
    for _ in 0..<3 {
      let key = GossipKey(id: cluster.view.control.nextGossipKeyID, bytes: secureRandom(count: GossipKey.byteCount))
      switch try await propose(.addGossipKey(key)) {
      case .applied: return ["message": "gossip is sealed with key \(key.id) from now on; the one before it is still accepted"]
      case .conflict: continue
      case let outcome: throw AdminFailure(code: .invalid, message: "the key was refused: \(outcome)")
      }
    }
    throw AdminFailure(code: .conflict, message: "other nodes change the key at the same time; try again")
  }

  // MARK: Helpers of the log

  /// Puts what an operator wants into the log. That is taken from members only, and a cluster that has just formed may not have written
  /// down yet that this node is one.
  func propose(_ command: ControlCommand) async throws -> Outcome {
    try await eventually("the cluster to take in this node") { view in
      view.raft.leader == nil || view.control.trust.anchors.contains { $0.node == node.node.name }
    }
    return try await cluster.propose(command, within: Self.timeout)
  }

  private func commit(_ command: ControlCommand) async throws {
    switch try await propose(command) {
    case .applied, .unchanged: return
    case .invalid(let reason): throw AdminFailure(code: .invalid, message: reason.words)
    case .limit(let limit): throw AdminFailure(code: .tooLarge, message: "the cluster has as many as it may: \(limit)")
    case .conflict, .staleEpoch: throw AdminFailure(code: .conflict, message: "the cluster changed meanwhile; try again")
    }
  }

  private func eventually(_ what: String, _ condition: (ClusterView) -> Bool) async throws {
    let deadline = ContinuousClock.now + Self.timeout
    while !condition(cluster.view) {
      guard ContinuousClock.now < deadline else {
        throw AdminFailure(code: .timeout, message: "waited \(Self.timeout) for \(what); see: mesh-node status")
      }
      try await Task.sleep(for: .milliseconds(25))
    }
  }
}
