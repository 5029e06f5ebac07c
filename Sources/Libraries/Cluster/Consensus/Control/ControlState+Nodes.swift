import Primitives

/// Commands for cluster membership: tokens, joins, desired node states, gossip keys and removal of dead nodes.
extension ControlState {
  public func token(_ id: JoinTokenID) -> JoinToken? { tokens.first { $0.id == id } }
  public func desiredState(of node: NodeName) -> DesiredNodeState { desiredStates[node] ?? .active }

  /// The id that the next gossip key has to have.
  public var nextGossipKeyID: UInt8 { GossipKey.id(after: gossipKeys.last?.id) }

  mutating func createToken(_ token: JoinToken) -> Outcome {
    guard token.verifier.count == JoinToken.verifierBytes, token.expiresAt > token.createdAt, token.joined.isEmpty,
      (1...ControlLimits.tokenUsesMax).contains(token.usesLeft)
    else { return .invalid(.malformedToken) }
    if let known = self.token(token.id) { return known == token ? .unchanged(revision: revision) : .invalid(.duplicateKey) }
    // Remove expired tokens, using the new token's creation time as the current time.
    for old in tokens where old.expiresAt <= token.createdAt { _ = revokeToken(old.id) }
    guard tokens.count < ControlLimits.tokensMax else { return .limit(.tokens) }
    tokens.append(token)
    tokens.sort { $0.id < $1.id }
    return .applied(revision: revision)
  }

  mutating func revokeToken(_ id: JoinTokenID) -> Outcome {
    guard let index = tokens.firstIndex(where: { $0.id == id }) else { return .unchanged(revision: revision) }
    tokens.remove(at: index)
    rights.admissions.terms[id] = nil
    return .applied(revision: revision)
  }

  /// Admits a node with its class and trusts its CA, consuming one use of the token.
  mutating func join(_ join: TokenJoin, at index: LogIndex) -> Outcome {
    let name = join.node.name
    let anchors = trust.anchors(of: name)
    let hasJoinedBefore: Bool = anchors.contains { $0.certificate == join.certificate }
    if hasJoinedBefore {
      return nodes[name] == join.node ? .unchanged(revision: revision) : admit(join.node)
    }
    guard anchors.isEmpty else { return .invalid(.nameInUse) }
    guard let slot = tokens.firstIndex(where: { $0.id == join.token }) else { return .invalid(.tokenUnknown) }
    if let reason = tokens[slot].refusal(at: join.at) ?? refusal(of: name, joiningBy: join.token) { return .invalid(reason) }
    guard nodes[name] != nil || nodes.count < ControlLimits.nodesMax else { return .limit(.nodes) }
    let outcome = addAnchor(name, join.certificate, at: index)
    guard case .applied = outcome else { return outcome }
    nodes[name] = join.node
    desiredStates[name] = nil
    rights.workers[name] = rights.admissions.terms[join.token]?.grant
    rights.admissions.forgotten.removeAll { $0 == name }
    tokens[slot].usesLeft -= 1
    tokens[slot].joined.append(name)
    return outcome
  }

  /// Removes all of a node's membership records and credentials. It may later join as a new node under the same name.
  mutating func forget(_ name: NodeName, at index: LogIndex) -> Outcome {
    guard nodes[name] != nil || trust.nodes.contains(name) || desiredStates[name] != nil else {
      return .unchanged(revision: revision)
    }
    nodes[name] = nil
    desiredStates[name] = nil
    rights.kubeconfigs.removeAll { $0.node == name }
    rememberForgotten(name)
    trust.remove(at: index) { $0.node == name }
    for role in Role.allCases {
      if roles[role].preferred == name { roles[role].preferred = nil }
      // Vacate the role, since the removed node cannot renew its lease. The next assignment raises the epoch.
      if roles[role].holder == name { roles[role].holder = nil }
    }
    return .applied(revision: revision)
  }

  mutating func setDesiredState(_ desiredState: DesiredNodeState, of node: NodeName) -> Outcome {
    guard self.desiredState(of: node) != desiredState else { return .unchanged(revision: revision) }
    guard desiredStates[node] != nil || desiredStates.count < ControlLimits.nodesMax else { return .limit(.nodes) }
    desiredStates[node] = desiredState == .active ? nil : desiredState
    return .applied(revision: revision)
  }

  /// Asks for a role to be moved; the leader moves it once the present lease is surely over.
  mutating func prefer(_ holder: NodeName, for role: Role) -> Outcome {
    guard !rights.isWorker(holder) else { return .invalid(.workerHoldsNoRole) }
    guard roles[role].holder != holder else {
      // Naming the present holder cancels an earlier request to move the role.
      roles[role].preferred = nil
      return .unchanged(revision: revision)
    }
    guard trust.nodes.contains(holder) else { return .invalid(.unknownNode) }
    guard roles[role].preferred != holder else { return .unchanged(revision: revision) }
    roles[role].preferred = holder
    return .applied(revision: revision)
  }

  /// Adds the key that follows the last one; the two newest are kept, so that nobody is shut out while it spreads.
  mutating func addGossipKey(_ key: GossipKey) -> Outcome {
    guard key.bytes.count == GossipKey.byteCount else { return .invalid(.malformedKey) }
    guard key.id == nextGossipKeyID else { return .conflict(revision: revision) }
    gossipKeys.append(key)
    if gossipKeys.count > ControlLimits.gossipKeysMax { gossipKeys.removeFirst() }
    return .applied(revision: revision)
  }
}
