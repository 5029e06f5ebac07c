import Cluster
import Consensus
import Networking
import Primitives
import Synchronization
import Transport

/// Gets this node's certificates signed: by the holder of the certificate-authority role, or by this node's own CA while no
/// holder answers. All nodes trust the CA of a control node already, so that gives it no new right.
final class CertificateSource: Sendable {
  /// How long the holder has to answer. An election and the move of the role are over by then.
  private static let timeout: Duration = .seconds(3)

  private let cluster: ClusterRuntime
  private let system: SocketActorSystem
  private let authority: NodeCA
  private let lifetimes: IssuedLifetimes
  private let clock: WallClock
  /// When the first unanswered request to the CA role's holder was sent.
  private let unansweredSince: Mutex<ContinuousClock.Instant?> = Mutex(nil)

  init(
    cluster: ClusterRuntime, system: SocketActorSystem, authority: NodeCA, lifetimes: IssuedLifetimes, clock: WallClock
  ) {
    self.cluster = cluster
    self.system = system
    self.authority = authority
    self.lifetimes = lifetimes
    self.clock = clock
  }

  var isUnanswered: Bool { unansweredSince.withLock { $0 != nil } }

  /// Whether this node signs its own certificates now. It skips the holder, since a request to a stalled one takes seconds.
  var standsIn: Bool { isHolderAway && secondsToStandIn > 0 }

  /// Whether nobody can renew this node's certificates now.
  var isDry: Bool { (isHolderAway || !cluster.view.quorum.isReachable) && secondsToStandIn <= 0 }

  /// Whether the holder of the role has not answered for `timeout` or longer.
  var isHolderAway: Bool { unansweredSince.withLock { $0.map { $0.duration(to: .now) >= Self.timeout } ?? false } }

  /// How long peers will accept certificates that this node signs, going by its CA certificate in the Raft log.
  private var secondsToStandIn: Int64 {
    let view = cluster.view
    let name = cluster.local.name
    guard view.isControlNode(name), !view.isDeparting(name), view.apart == nil, !hasWrongClock(view),
      view.control.objects[OperatorCA.secret] == nil
    else { return 0 }
    let own = authority.certificate
    let now = clock.seconds
    let known = view.control.trust.anchors(of: name).compactMap(\.parsed).filter { $0 == own || $0.isRenewal(of: own) }
    return known.filter { $0.isValid(at: now) }.map { $0.notAfter - now }.max() ?? 0
  }

  /// Whether this node's clock is far from the clocks of all live peers, so that they would refuse the node and its certificates.
  private func hasWrongClock(_ view: ClusterView) -> Bool {
    let differing = view.clockLeads.filter { $0.value.magnitude > TLSLimits.certificateBackdateSeconds }
    return !differing.isEmpty && view.aliveNodes.allSatisfy { $0 == cluster.local.name || differing[$0] != nil }
  }

  func sign(_ node: NodeIdentity) throws -> [Certificate] {
    try sign(node.key, as: node.id, for: cluster.view.control.settings.lifetime(.nodeSeconds) ?? lifetimes.node)
  }

  func sign(_ key: PrivateKey, of account: AccountKey) throws -> [Certificate] {
    let identity = try SPIFFEID.workload(
      trustDomain: cluster.workloadDomains.current, namespace: account.namespace.string,
      serviceAccount: account.serviceAccount.string)
    return try sign(key, as: identity, for: cluster.view.control.settings.lifetime(.workloadSeconds) ?? lifetimes.workload)
  }

  private func sign(_ key: PrivateKey, as identity: SPIFFEID, for lifetime: Duration) throws -> [Certificate] {
    try authority.issue(
      for: CertificateSigningRequest.make(key: key), identity: identity, now: clock.seconds,
      lifetime: min(lifetime, .seconds(secondsToStandIn)), mark: cluster.view.control.mark(of: cluster.local.name))
  }

  func request(for node: NodeIdentity) async throws -> [Certificate] {
    let request = try CertificateSigningRequest.make(key: node.key, identity: node.id).der
    return try await ask { try await $0.issueNodeCertificate(request: request) }
  }

  /// - Parameter entry: the signed registry entry of a workload with that key's account.
  func request(for key: PrivateKey, shownBy entry: [UInt8]) async throws -> [Certificate] {
    let request = try CertificateSigningRequest.make(key: key).der
    return try await ask { try await $0.issueWorkloadCertificate(request: request, row: entry) }
  }

  private func ask(_ call: @Sendable (CertificateAuthorityActor) async throws -> IssuedCertificate) async throws
    -> [Certificate]
  {
    let began = ContinuousClock.now
    do {
      guard let holder = cluster.view.control.roles[.certificateAuthority].holder else {
        throw MeshError(.notHolder, "nobody holds the certificate-authority role")
      }
      let answer = try await RemoteCall.with(timeout: Self.timeout + cluster.gracePeriod) {
        try await call(CertificateAuthorityActor.on(holder, using: system))
      }
      let known = cluster.view.control.roles[.certificateAuthority].epoch
      guard answer.epoch >= known.number else {
        throw MeshError(.staleEpoch, "\(holder) issued under epoch \(answer.epoch), but the role is at \(known)")
      }
      unansweredSince.withLock { $0 = nil }
      return try answer.chain.map { try Certificate(der: $0) }
    } catch let error as MeshError {
      // A refusal shows that the holder is up, and this node must not override it by signing for itself.
      let isRefusal = error.code == .unauthorized || error.code == .invalid
      unansweredSince.withLock { $0 = isRefusal ? nil : $0 ?? began }
      throw error
    }
  }
}
