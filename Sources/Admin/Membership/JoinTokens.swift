import Cluster
import Consensus
import Membership
import Primitives

/// Creates, lists and revokes join tokens.
struct JoinTokens {
  let node: NodeServices

  private var cluster: ClusterRuntime { node.cluster }
  private var log: ControlLog { ControlLog(node: node) }

  func createToken(_ request: TokenRequest) async throws -> TokenReply {
    let range = 1...UInt64(30 * 24 * 3600)
    guard range.contains(request.ttlSeconds), (1...ControlLimits.tokenUsesMax).contains(request.uses) else {
      throw AdminFailure(
        code: .invalid, message: "a token lives 1 second to 30 days and lets in 1 to \(ControlLimits.tokenUsesMax) nodes")
    }
    let view = cluster.view
    let live = view.members.filter(\.state.isLive)
    // This node first: the others may come and go.
    let local = live.filter { $0.name == node.name }
    // Then nodes with one address family: a node that lacks that family is refused before it joins.
    let others = live.filter { $0.name != node.name }.sorted { $0.hosts.all.count < $1.hosts.all.count }
    let contacts = (local + others).map { Seed(name: $0.name, address: $0.address, secondHost: $0.hosts.second) }
    let token = node.control.newToken(contacts: contacts, decided: view.control.settings)
    // A node that joins with a token has no join secret, from which the first gossip key is derived.
    if view.control.gossipKeys.isEmpty { try await GossipKeys(node: node).rotate() }
    let now = node.clock.milliseconds()
    try await log.commit(
      .createToken(
        JoinToken(
          id: token.id, verifier: token.key, createdAt: now, expiresAt: now + request.ttlSeconds * 1000, uses: request.uses,
          author: node.name.string)))
    return TokenReply(
      id: "\(token.id)", token: token.text, expires: AdminTime.text(milliseconds: now + request.ttlSeconds * 1000))
  }

  func tokens() -> [TokenInfo] {
    let now = node.clock.milliseconds()
    return cluster.view.control.tokens.map { token in
      TokenInfo(
        id: "\(token.id)", state: token.refusal(at: now).map { $0 == .tokenExpired ? "expired" : "used" } ?? "valid",
        usesLeft: Int(token.usesLeft), expires: AdminTime.text(milliseconds: token.expiresAt), author: token.author,
        joined: token.joined.map(\.string))
    }
  }

  func revokeToken(_ request: NameRequest) async throws -> [String: String] {
    guard let id = JoinTokenID(parsing: request.name), cluster.view.control.token(id) != nil else {
      throw AdminFailure(code: .notFound, message: "there is no join token '\(request.name)'; see: mesh-node token list")
    }
    try await log.commit(.revokeToken(id))
    return ["message": "token \(id) lets nobody in any more; nodes that it let in stay"]
  }

  /// Used ones, too: their keys still prove the nodes that they let in.
  func revokeAllTokens() async throws -> [JoinToken] {
    let tokens = cluster.view.control.tokens
    for token in tokens { try await log.commit(.revokeToken(token.id)) }
    return tokens
  }
}
