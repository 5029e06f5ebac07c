import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Glibc
import KubernetesAPI
import Networking
import Primitives
import Telemetry

/// Answers `kubeconfig`: opens the Kubernetes API and issues client certificates for it.
struct KubernetesCredentials {
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let nodeCA: NodeCA
  let clock: WallClock
  let audit: (any AuditSink)?
  let nodeControl: any NodeControl
  let kubeconfigs: Kubeconfigs
  let teamNamespaces: TeamNamespaces
  let client: AuditedClient?

  private var rights: Rights { cluster.view.control.rights }

  /// Issues a client certificate for the public key in the request. A request with an `id` renews that recorded kubeconfig; a
  /// new kubeconfig gets a record.
  func grant(_ request: KubernetesAccessRequest) async throws -> KubernetesAccess {
    guard let client else {
      throw AdminFailure.invalid("certificates are issued through the admin socket only")
    }
    guard !rights.isWorker(settings.name) else {
      throw denial(
        "make a kubeconfig on the worker node \(settings.name)", needs: "a control node", "run the command there", client)
    }
    let renewed = try request.id.map { try renewable($0, client) }
    let user = try user(for: request, renewing: renewed, of: client)
    let secondsMax = Int64(KubernetesLimits.credentialLifetimeMax.inSeconds)
    guard (1...secondsMax).contains(request.lifetimeSeconds) else {
      throw AdminFailure.invalid("a certificate lasts from 1s to \(secondsMax / 3600)h")
    }
    guard let key = Base64.decode(request.publicKey).flatMap({ try? PublicKey(der: $0) }) else {
      throw AdminFailure.invalid("publicKey is no public key in DER and base64")
    }
    let namespaces = try await teamNamespaces.admit(request, asWriter: user.role != .viewer)
    guard let address = try await nodeControl.kubernetesAddress(opening: request.opensPort) else {
      throw AdminFailure(
        code: .unavailable, message: "the Kubernetes API of \(settings.name) is off; run: mesh-node cluster kubeconfig")
    }
    var record = renewed
    var warning = String?.none
    if renewed == nil, let isEmbedded = request.isEmbedded {
      record = try await self.record(user, in: namespaces, lifetimeSeconds: isEmbedded ? request.lifetimeSeconds : nil)
      if namespaces.isEmpty, try await kubeconfigs.endUnrecorded(of: user) {
        warning = "if \(user.name) has a kubeconfig with the same rights that the cluster has not recorded, it works no more"
      }
    }
    guard record != nil || (namespaces.isEmpty && UnrecordedKubeconfigs(in: cluster.view.control).accepts(user)) else {
      throw denial("use a kubeconfig without a record", needs: "a recorded one", "run: mesh-node cluster kubeconfig", client)
    }
    let credential = record.map { APICredential.recorded(id: $0.id) } ?? .unrecorded(user)
    let chain = try nodeCA.issue(
      to: key, subject: .client(urn: credential.urn), now: clock.seconds, lifetime: .seconds(request.lifetimeSeconds))
    let expires = UTCTime.text(milliseconds: UInt64(chain[0].notAfter) * 1000)
    let id = record?.id
    let names = record?.namespaces.map(\.string) ?? []
    audit?.note("membership") { line in
      line.add("action", "issue-user-certificate")
      line.add("name", user.name)
      line.add("role", user.role.rawValue + (user.readsSecrets ? ",secrets" : ""))
      if let id { line.add("kubeconfig", id) }
      if !names.isEmpty { line.add("namespaces", names.joined(separator: ",")) }
      line.add("expires", expires)
      client.add(to: &line)
    }
    func pem(_ certificates: [Certificate]) -> String { String(decoding: certificates.flatMap(\.pem), as: UTF8.self) }
    return KubernetesAccess(
      cluster: settings.cluster.string, server: "https://\(address)", serverName: KubernetesAccess.tlsServerName,
      user: user.name, authorities: pem(nodeControl.nodeAuthorities), certificate: pem(chain), expires: expires, id: id,
      namespaces: names, warning: warning)
  }

  func closeAPI() async throws -> [String: String] {
    try await nodeControl.closeKubernetesAPI()
    return ["node": settings.name.string]
  }

  /// Records a new kubeconfig in the Raft log, so that it can be revoked.
  ///
  /// - Parameter lifetimeSeconds: nil for a kubeconfig that fetches its certificates.
  private func record(_ user: APIUser, in namespaces: [DNSLabel], lifetimeSeconds: Int64?) async throws -> KubeconfigRecord {
    let now = clock.milliseconds()
    let record = KubeconfigRecord(
      id: hexString(secureRandom(count: 8)), user: user.name, role: user.role.rawValue, readsSecrets: user.readsSecrets,
      namespaces: namespaces, node: settings.name, createdAt: now, expiresAt: lifetimeSeconds.map { now + UInt64($0) * 1000 })
    // Records without an embedded certificate never expire, so reuse an identical one.
    if lifetimeSeconds == nil, let known = rights.kubeconfigs.first(where: record.isAlike) { return known }
    try await kubeconfigs.commit(.recordKubeconfig(record, confining: user.role != .viewer)) { $0.kubeconfig(record.id) != nil }
    return record
  }

  private func renewable(_ id: String, _ client: AuditedClient) throws -> KubeconfigRecord {
    if let record = rights.kubeconfig(id), !record.isRevoked, record.expiresAt == nil { return record }
    throw denial(
      "renew a kubeconfig that is revoked or unknown", needs: "a valid one", "run: mesh-node cluster kubeconfig", client)
  }

  /// Members of `adminGroup` get no more than the admin socket gives them.
  private func user(for request: KubernetesAccessRequest, renewing record: KubeconfigRecord?, of client: AuditedClient) throws
    -> APIUser
  {
    guard let role = APIUser.Role(rawValue: record?.role ?? request.role) else {
      throw AdminFailure.invalid("the role is one of \(KubernetesAccessRequest.roles.joined(separator: ", "))")
    }
    let isOwner = [0, getuid()].contains(client.credentials.user)
    // Helm keeps its releases in Secrets.
    let runsTeam = isOwner && role == .admin && request.namespaces?.isEmpty == false
    let readsSecrets = record?.readsSecrets ?? (request.readsSecrets || runsTeam)
    guard let user = APIUser(name: record?.user ?? request.user ?? client.user, role: role, readsSecrets: readsSecrets) else {
      throw AdminFailure.invalid(APIUser.nameRule)
    }
    let asksOnlyForItself = user.name == client.user && !user.readsSecrets
    guard isOwner || asksOnlyForItself else {
      throw AdminFailure.invalid("only root and the node's own user may use --user and --secrets")
    }
    return user
  }

  private func denial(_ act: String, needs right: String, _ remedy: String, _ client: AuditedClient) -> AdminFailure {
    let denied = DeniedAction(
      .user(uid: client.credentials.user), mayNot: act, needs: right, remedy: remedy, process: client.credentials.process)
    return cluster.refuse(denied)
  }
}

extension KubeconfigRecord {
  fileprivate func isAlike(_ other: KubeconfigRecord) -> Bool {
    (user, role, readsSecrets, namespaces, node, expiresAt)
      == (other.user, other.role, other.readsSecrets, other.namespaces, other.node, other.expiresAt) && !other.isRevoked
  }
}

extension KubernetesAccessRequest {
  public static let roles: [String] = APIUser.Role.allCases.map(\.rawValue)
}
