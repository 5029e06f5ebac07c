import Cluster
import Consensus
import Distributed
import Membership
import MeshObjects
import Primitives
import SnapshotModel
import Transport

/// Signs JWT-SVIDs and decrypts Secrets for worker nodes, which lack the keys. Any control node can serve this.
///
/// A request names its workload by a registry entry that the caller has signed. The workload must be within the caller's grant.
public distributed actor CredentialActor: MeshActor {
  public static let name = "credentials"
  public static let targets = [
    MeshTarget("token(_:_:)") { (actor: CredentialActor, audiences: [String], entry: [UInt8]) in
      try await actor.token(audiences, entry)
    },
    MeshTarget("secrets(_:)", order: .concurrent) { (actor: CredentialActor, request: SecretRequest) in
      try await actor.secrets(request)
    },
  ]

  private let cluster: ClusterRuntime
  private let snapshots: SnapshotPublisher
  private let tokens: TokenIssuer
  private let clock: WallClock
  private var catalog: SecretCatalog?

  public init(
    cluster: ClusterRuntime, snapshots: SnapshotPublisher, authority: NodeCA, clock: WallClock,
    actorSystem: SocketActorSystem
  ) {
    self.cluster = cluster
    self.snapshots = snapshots
    self.clock = clock
    tokens = TokenIssuer(authority, clock)
    self.actorSystem = actorSystem
  }

  /// Issues a JWT-SVID for the workload in the signed registry entry.
  public distributed func token(_ audiences: [String], _ entry: [UInt8]) async throws -> [UInt8] {
    guard !audiences.isEmpty, audiences.reduce(0, { $0 + $1.utf8.count + 1 }) <= CredentialLimits.audienceBytesMax else {
      throw MeshError(.invalid, "a token has audiences of 1 to \(CredentialLimits.audienceBytesMax) bytes in all")
    }
    let workload = try await cluster.grantedWorkload(entry, of: caller())
    let identity = try SPIFFEID.workload(
      trustDomain: cluster.workloadDomains.current, namespace: workload.namespace.string,
      serviceAccount: workload.serviceAccount.string)
    guard let token = tokens.token(of: identity, for: audiences) else {
      throw MeshError(.unavailable, "\(cluster.local.name) cannot sign tokens with the key of its authority")
    }
    return token
  }

  /// Returns as many of the Secrets as fit into a reply, omitting any that are missing or cannot be decrypted.
  public distributed func secrets(_ request: SecretRequest) async throws -> [FetchedSecret] {
    let node = try caller()
    let workload = request.row.isEmpty ? nil : try await cluster.grantedWorkload(request.row, of: node)
    let decoded = await snapshots.decoded
    let view = cluster.view
    guard cluster.secrets.isShared, view.control.revision.number >= request.revision else {
      throw MeshError(.unavailable, "\(cluster.local.name) cannot open the Secrets of revision \(request.revision) yet")
    }
    let known = catalog?.revision == view.control.revision ? catalog : nil
    let catalog = known ?? SecretCatalog(view.control, decoded, cluster.secrets)
    self.catalog = catalog
    let allowed = workload.map { view.secrets(of: $0, on: node, by: catalog).granted } ?? catalog.authorities
    var reply = [FetchedSecret]()
    var bytes = 0
    for named in request.secrets where bytes < CredentialLimits.replyBytes {
      let key = RecordKey(named)
      guard catalog.contains(key) else { continue }
      guard allowed.contains(key) else {
        throw cluster.refusal(
          DeniedAction(
            .node(node), mayNot: "read the \(named)", needs: "a workload that uses it, and a grant for its whole namespace"))
      }
      guard let lent = catalog.lend(key, isWhole: workload != nil, now: clock.seconds) else { continue }
      reply.append(lent)
      bytes += lent.values.values.reduce(0) { $0 + $1.count }
    }
    return reply
  }

  private func caller() throws(MeshError) -> NodeName {
    guard let node = RemoteCall.caller, cluster.view.isTrusted(node), !cluster.isWorker
    else { throw MeshError(.unavailable, "only a control node answers this, and only to a member that it knows") }
    return node
  }

  /// Asks live control nodes, one after another, until one answers.
  static func ask<Answer: Sendable>(
    _ cluster: ClusterRuntime, _ system: SocketActorSystem, _ call: @Sendable (CredentialActor) async throws -> Answer
  ) async throws -> Answer {
    let view = cluster.view
    var failure: any Error = MeshError(.unavailable, "no control node is alive")
    for node in view.aliveNodes.filter(view.isControlNode).shuffled()
      .prefix(CredentialLimits.askedMax)
    {
      do {
        return try await RemoteCall.with(timeout: CredentialLimits.callTime) { try await call(on(node, using: system)) }
      } catch { failure = error }
    }
    throw failure
  }
}

public struct SecretRequest: Codable, Sendable, CheckedValue {
  public var secrets: [ObjectKey]
  /// The caller's signed registry entry for the workload that uses the Secrets; empty to get only their CA certificates.
  public var row: [UInt8]
  /// The revision of the configuration in which the caller has found the Secrets.
  public var revision: UInt64

  package var isWithinLimits: Bool { secrets.count <= CredentialLimits.secretsMax }
}

extension ClusterView {
  func secrets(of entry: WorkloadRegistryEntry, on node: NodeName, by catalog: SecretCatalog)
    -> (granted: Set<RecordKey>, withheld: Set<RecordKey>)
  {
    let record = WorkloadRecord(entry, on: node)
    return catalog.secrets(of: record, hosts: member(node)?.hosts.all ?? [], under: control.rights.workers[node])
  }

  package func mayServe(_ policy: String, by gateway: WorkloadRegistryEntry, on node: NodeName, _ catalog: SecretCatalog)
    -> Bool
  {
    let record = WorkloadRecord(gateway, on: node)
    return catalog.grantsLogin(policy, to: record, hosts: member(node)?.hosts.all ?? [], under: control.rights.workers[node])
  }
}

extension WorkloadRecord {
  /// Makes a record with only the fields that selectors look at.
  fileprivate init(_ entry: WorkloadRegistryEntry, on node: NodeName) {
    self.init(
      node: node, name: entry.name.string, namespace: entry.namespace.string, service: nil,
      serviceAccount: entry.serviceAccount.string,
      labels: entry.selectableLabels, address: entry.address, meshAddress: "",
      meshPort: 0, ports: [], locality: Locality(parsing: ""), weight: 1, health: .healthy, isGateway: entry.isGateway,
      outboundPort: nil)
  }
}
