import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Membership
import Networking
import Primitives

/// Creates, lists and revokes join tokens.
struct JoinTokens {
  let cluster: ClusterRuntime
  let clock: WallClock
  let nodeControl: any NodeControl
  let gossipKeys: GossipKeys
  let workerNodes: WorkerNodes

  private var log: ControlLog { ControlLog(cluster: cluster) }

  /// As `createToken`, but a missing `allow` is refused as an empty grant, and does not make a token for a control node.
  func createWorkerToken(_ request: TokenRequest) async throws -> TokenReply {
    var request = request
    request.allow = request.allow ?? []
    return try await createToken(request)
  }

  /// Creates a token for control nodes or, with `allow`, for worker nodes. Preparing for worker nodes may revoke earlier
  /// tokens, which the reply lists.
  func createToken(_ request: TokenRequest) async throws -> TokenReply {
    let range = 1...UInt64(30 * 24 * 3600)
    guard range.contains(request.ttlSeconds), (1...ControlLimits.tokenUsesMax).contains(request.uses) else {
      throw AdminFailure.invalid("a token lives 1 second to 30 days and lets in 1 to \(ControlLimits.tokenUsesMax) nodes")
    }
    let grant = try request.allow.map(WorkerNodes.grant)
    let name = try request.node.map { try workerNodes.freeName($0, uses: request.uses, hasGrant: grant != nil) }
    let revoked = grant == nil ? [] : try await workerNodes.prepare()
    let view = cluster.view
    var token = nodeControl.newToken(contacts: contacts(view), decided: view.control.settings)
    try await log.eventually("the key of the Secrets") { _ in cluster.secrets.isShared }
    let terms: TokenTerms = token.sign(sealingWith: cluster.secrets, grant: grant, node: name)
    // A node that joins with a token has no join secret, from which the first gossip key is derived.
    if view.control.gossipKeys.isEmpty { try await gossipKeys.rotate() }
    let now = clock.milliseconds()
    // A signed token is verified by its terms, so the log gets random bytes instead of its key.
    let record = JoinToken(
      id: token.id, verifier: secureRandom(count: JoinToken.verifierBytes), createdAt: now,
      expiresAt: now + request.ttlSeconds * 1000, uses: request.uses, author: cluster.local.name.string)
    try await log.commit(.changeRights(.createToken(record, terms)))
    return TokenReply(
      id: "\(token.id)", token: token.text, expires: UTCTime.text(milliseconds: record.expiresAt),
      revoked: revoked.isEmpty ? nil : revoked.map { "\($0)" })
  }

  private func contacts(_ view: ClusterView) -> [Seed] {
    let live = view.members.filter { $0.state.isLive && !view.control.rights.isWorker($0.name) }
    // List this node first, since the others may come and go.
    let local = live.filter { $0.name == cluster.local.name }
    // Then nodes with one address family: a node that lacks that family is refused before it joins.
    let others = live.filter { $0.name != cluster.local.name }.sorted { $0.hosts.all.count < $1.hosts.all.count }
    return (local + others).map { Seed(name: $0.name, address: $0.address, secondHost: $0.hosts.second) }
  }

  func tokens() -> [TokenInfo] {
    let now = clock.milliseconds()
    let control = cluster.view.control
    return control.tokens.map { token in
      let terms = control.rights.admissions.terms[token.id]
      let state = token.refusal(at: now).map { $0 == .tokenExpired ? "expired" : "used" } ?? "valid"
      return TokenInfo(
        id: "\(token.id)", state: state,
        usesLeft: Int(token.usesLeft), expires: UTCTime.text(milliseconds: token.expiresAt), author: token.author,
        joined: token.joined.map(\.string), nodeClass: terms?.grant == nil ? "control" : "worker",
        allow: terms?.grant?.entries.map(\.description), node: terms?.node?.string)
    }
  }

  func revokeToken(_ request: NameRequest) async throws -> [String: String] {
    guard let id = JoinTokenID(parsing: request.name), cluster.view.control.token(id) != nil else {
      throw AdminFailure(code: .notFound, message: "there is no join token '\(request.name)'; see: mesh-node token list")
    }
    try await log.commit(.revokeToken(id))
    return ["message": "token \(id) lets nobody in any more; nodes that it let in stay"]
  }

  /// Also revokes used tokens, whose keys still authenticate the nodes they admitted. A worker node knows only its own.
  func revokeTokens(knownTo name: NodeName) async throws -> [JoinToken] {
    let control = cluster.view.control
    let tokens = control.tokens.filter { !control.rights.isWorker(name) || $0.joined.contains(name) }
    for token in tokens { try await log.commit(.revokeToken(token.id)) }
    return tokens
  }
}
