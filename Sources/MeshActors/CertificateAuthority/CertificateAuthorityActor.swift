import Cluster
import Consensus
import Distributed
import Membership
import Networking
import Primitives
import Transport

/// Issues certificates with this node's own CA key, while this node holds the certificate-authority role.
///
/// The identity that a signing request asks for is ignored. A node certificate names the authenticated caller. A workload
/// certificate names the workload in a registry entry that the calling node has signed.
public distributed actor CertificateAuthorityActor: MeshActor {
  public static let name = "certificate-authority"
  public static let targets = [
    MeshTarget("issueNodeCertificate(request:)") { (actor: CertificateAuthorityActor, request: [UInt8]) in
      try await actor.issueNodeCertificate(request: request)
    },
    MeshTarget("issueWorkloadCertificate(request:row:)") {
      (actor: CertificateAuthorityActor, request: [UInt8], entry: [UInt8]) in
      try await actor.issueWorkloadCertificate(request: request, row: entry)
    },
  ]

  private let cluster: ClusterRuntime
  private let authority: NodeCA
  private let lifetimes: IssuedLifetimes
  private let wallSeconds: @Sendable () -> Int64

  public init(
    cluster: ClusterRuntime, authority: NodeCA, lifetimes: IssuedLifetimes, wallSeconds: @escaping @Sendable () -> Int64,
    actorSystem: SocketActorSystem
  ) {
    self.cluster = cluster
    self.authority = authority
    self.lifetimes = lifetimes
    self.wallSeconds = wallSeconds
    self.actorSystem = actorSystem
  }

  /// Certifies the calling node's own key.
  public distributed func issueNodeCertificate(request: [UInt8]) async throws -> IssuedCertificate {
    let node = RemoteCall.caller ?? cluster.local.name
    let identity = try SPIFFEID.node(trustDomain: authority.trustDomain, name: node)
    let lifetime = cluster.view.control.settings.lifetime(.nodeSeconds) ?? lifetimes.node
    return try await issue(request, for: identity, of: node, lifetime: lifetime)
  }

  /// Certifies a workload's key. `entry` is the workload's registry entry, signed by the calling node. It must be at least as new
  /// as the entry known here, so that an account gets no certificates after its last workload is gone.
  public distributed func issueWorkloadCertificate(request: [UInt8], row entry: [UInt8]) async throws -> IssuedCertificate {
    let node = RemoteCall.caller ?? cluster.local.name
    let workload = try await cluster.grantedWorkload(entry, of: node)
    // Withdrawn workloads and those on a drained node are marked as leaving, but still need certificates to make calls.
    guard workload.health != .leaving || [.active, .draining].contains(cluster.view.control.desiredState(of: node)) else {
      throw MeshError(.unauthorized, "the workload \(workload.namespace)/\(workload.name) of \(node) is leaving")
    }
    let identity = try SPIFFEID.workload(
      trustDomain: cluster.workloadDomains.current, namespace: workload.namespace.string,
      serviceAccount: workload.serviceAccount.string)
    let lifetime = cluster.view.control.settings.lifetime(.workloadSeconds) ?? lifetimes.workload
    return try await issue(request, for: identity, of: node, lifetime: lifetime)
  }

  private func issue(
    _ request: [UInt8], for identity: SPIFFEID, of node: NodeName, lifetime: Duration
  ) async throws -> IssuedCertificate {
    guard let epoch = await cluster.epoch(of: .certificateAuthority) else {
      let holder = cluster.view.control.roles[.certificateAuthority].holder
      if holder == cluster.local.name {
        throw MeshError(
          .notHolder, "no leader has renewed the lease of \(cluster.local.name) on the certificate-authority role")
      }
      throw MeshError(
        .notHolder, holder.map { "\($0) holds the certificate-authority role" } ?? "nobody holds the certificate-authority role"
      )
    }
    guard let mark = try? cluster.view.control.mark(of: node) else {
      throw MeshError(.unavailable, "the cluster does not know the authority of \(node) yet")
    }
    do throws(CertificateError) {
      let request = try CertificateSigningRequest(der: request)
      let chain =
        if let operators = authority.operatorAuthority, cluster.view.maySign(operators.id) {
          try operators.issue(for: request, identity: identity, now: wallSeconds(), lifetime: lifetime, mark: mark)
        } else {
          try authority.issue(for: request, identity: identity, now: wallSeconds(), lifetime: lifetime, mark: mark)
        }
      return IssuedCertificate(chain: chain.map(\.der), epoch: epoch.number)
    } catch {
      throw MeshError(.invalid, "the certificate request of \(identity) was refused: \(error)")
    }
  }
}

/// The certificate lifetimes in this node's cluster file, used if the Raft log has no such setting.
public struct IssuedLifetimes: Sendable {
  public var node: Duration
  public var workload: Duration
  public init(node: Duration, workload: Duration) {
    self.node = node
    self.workload = workload
  }
}

/// An issued certificate chain, leaf first and without the trusted CA, with the epoch of the issuer's role.
public struct IssuedCertificate: Codable, Sendable {
  public var chain: [[UInt8]]
  public var epoch: UInt64
}
