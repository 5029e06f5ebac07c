import Cluster
import Consensus
import Distributed
import Membership
import MeshActors
import Primitives
import Proxy
import SnapshotModel
import Traffic
import Transport

/// Coordinates logins across gateways: refreshes each session once, spreads logouts, and gives worker nodes cookie keys.
///
/// A worker node may ask only about policies whose Secrets its gateways are given.
distributed actor LoginActor: MeshActor {
  static let name: String = "logins"
  static let targets = [
    MeshTarget("key(_:)", order: .concurrent) { (actor: LoginActor, name: String) in try await actor.key(name) },
    MeshTarget("refresh(_:_:)", order: .concurrent) { (actor: LoginActor, policy: String, session: [UInt8]) in
      try await actor.refresh(policy, session)
    },
    MeshTarget("revoke(_:_:)", order: .concurrent) { (actor: LoginActor, policy: String, logins: [UInt8]) in
      try await actor.revoke(policy, logins)
    },
    MeshTarget("revoked(_:_:)", order: .concurrent) { (actor: LoginActor, policy: String, digest: [UInt8]) in
      try await actor.revoked(policy, digest)
    },
  ]
  /// The names of these calls in released versions. They are frozen, although the module in them has changed.
  static let wireNames = [
    "key(_:)": "$s10MeshActors10LoginActorC3keyySays5UInt8VGSSYaKFTE",
    "refresh(_:_:)": "$s10MeshActors10LoginActorC7refreshySays5UInt8VGSS_AGtYaKFTE",
    "revoke(_:_:)": "$s10MeshActors10LoginActorC6revokeyySS_Says5UInt8VGtYaKFTE",
    "revoked(_:_:)": "$s10MeshActors10LoginActorC7revokedySays5UInt8VGSS_AGtYaKFTE",
  ]

  private let sessions: LoginController
  private let served: ServedLogins
  private let cluster: ClusterRuntime
  private let snapshots: SnapshotPublisher
  private var catalog: SecretCatalog?

  init(
    sessions: LoginController, served: ServedLogins, cluster: ClusterRuntime, snapshots: SnapshotPublisher,
    actorSystem: SocketActorSystem
  ) {
    self.sessions = sessions
    self.served = served
    self.cluster = cluster
    self.snapshots = snapshots
    self.actorSystem = actorSystem
  }

  /// Returns the cookie key of the login with this `Login.keyName`.
  distributed func key(_ name: String) async throws -> [UInt8] {
    let login: Login = try await permitted(String(name.prefix { $0 != "@" }))
    guard login.keyName == name, let key = CookieKey(in: cluster.view.control)?.key(named: name, cluster.secrets) else {
      throw MeshError(.unavailable, "\(cluster.local.name) has no key for that login yet")
    }
    return key
  }

  /// Refreshes a session on this node, and returns the outcome as a `RefreshReply`.
  distributed func refresh(_ policy: String, _ session: [UInt8]) async throws -> [UInt8] {
    let login: Login = try await permitted(policy)
    guard login.problem == nil, let oidc = login.oidc, let session = LoginSession(bytes: session) else {
      throw MeshError(.unavailable, "\(cluster.local.name) cannot refresh that login")
    }
    return RefreshReply.bytes(of: await sessions.refreshHere(session, of: login, oidc))
  }

  /// Accepts encoded `RevokedLogins`. Those from a worker node are forwarded, since it talks only to control nodes.
  distributed func revoke(_ policy: String, _ logins: [UInt8]) async throws {
    let isOfWorker: Bool = callingWorker != nil
    _ = try await permitted(policy)
    await sessions.revoke(RevokedLogins(bytes: logins), of: policy, spreads: isOfWorker)
  }

  distributed func revoked(_ policy: String, _ digest: [UInt8]) async throws -> [UInt8] {
    _ = try await permitted(policy)
    return await sessions.revoked(of: policy, unless: digest)
  }

  /// The node that makes the current call; nil if it is a control node, or the call is local.
  private var callingWorker: NodeName? { RemoteCall.peer.flatMap { cluster.peerClass(of: $0).speaksForTheLog ? nil : $0.node } }

  /// The login of a policy. Throws if the caller is a worker node without a gateway that may serve it.
  private func permitted(_ policy: String) async throws(MeshError) -> Login {
    guard let login = served.state.all.first(where: { $0.policy == policy && $0.oidc != nil }) else {
      throw MeshError(.notFound, "\(cluster.local.name) serves no such login")
    }
    guard let node = callingWorker else { return login }
    let decoded: DecodedObjects = await snapshots.decoded
    let view: ClusterView = cluster.view
    let currentCatalog: SecretCatalog? = catalog?.revision == view.control.revision ? catalog : nil
    let catalog: SecretCatalog = currentCatalog ?? SecretCatalog(view.control, decoded, cluster.secrets)
    self.catalog = catalog
    let gateways: [WorkloadRegistryEntry] = view.registry.workloads(live: []).filter { $0.owner == node && $0.entry.isGateway }
      .map(\.entry)
    guard !cluster.isWorker, gateways.contains(where: { view.mayServe(policy, by: $0, on: node, catalog) }) else {
      throw cluster.refusal(
        DeniedAction(
          .node(node), mayNot: "serve the login of SecurityPolicy \(policy)",
          needs: "a gateway that it protects, and a grant for the whole namespaces of the policy and its Secrets"))
    }
    return login
  }
}

/// The outcome of a refresh between nodes: one byte for its kind, then the session or the reason.
enum RefreshReply {
  static func bytes(of outcome: Result<LoginSession, LoginFailure>) -> [UInt8] {
    switch outcome {
    case .success(let session): [0] + session.bytes
    case .failure(.refused(let reason)): [1] + reason.utf8
    case .failure(.unavailable(let reason)): [2] + reason.utf8
    case .failure(.misconfigured(let reason)): [3] + reason.utf8
    case .failure(.providerError(let reason)): [4] + reason.utf8
    }
  }

  static func outcome(of bytes: [UInt8]) -> Result<LoginSession, LoginFailure> {
    if bytes.first == 0, let session = LoginSession(bytes: Array(bytes.dropFirst())) { return .success(session) }
    let reason = String(decoding: bytes.dropFirst(), as: UTF8.self).printableStart
    switch bytes.first {
    case 1: return .failure(.refused(reason))
    case 3: return .failure(.misconfigured(reason))
    case 4: return .failure(.providerError(reason))
    default: return .failure(.unavailable(reason))
    }
  }
}
