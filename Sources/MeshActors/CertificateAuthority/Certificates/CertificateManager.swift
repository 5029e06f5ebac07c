import Cluster
import Consensus
import Networking
import Primitives
import Transport

/// Keeps this node's certificates and trust bundle: gets missing ones from `CertificateSource`, renews them at half their
/// lifetime, and publishes changes. Existing connections keep their certificates.
public actor CertificateManager {
  private let cluster: ClusterRuntime
  private let source: CertificateSource
  private let authority: NodeCA
  private let directory: String
  private let clock: WallClock
  private let changed: @Sendable (Holdings) async -> Void
  private let report: @Sendable (String) -> Void
  private var node: NodeIdentity
  private var workloads: [AccountKey: WorkloadIdentity] = [:]
  private var wanted: [AccountKey: WorkloadKey] = [:]
  private var wantedVersion: UInt64 = 0
  /// The value of `uncertified` at the last check.
  private var lastUncertified: Set<AccountKey> = []
  /// Certificates with a request in flight: `run` and `want` never ask twice for one.
  private var underWay: Set<String> = []
  /// Whether this node has signed its own certificate, which the holder of the role has yet to replace.
  private var isSelfIssued: Bool
  /// Accounts whose certificates this node has signed, until the holder of the role replaces them.
  private var selfSigned: Set<AccountKey> = []
  private var trust: TrustBundle
  private var schedule: RenewalSchedule
  private var troubles = ErrorDeduplicator()
  /// Wakes `run` while it rests.
  private let wakeup = Wakeup()
  /// The operator-supplied CA.
  private var secret = AuthoritySecret()
  /// The roots of the operator's former CAs, kept until no certificate needs them.
  private var formerRoots: [Certificate]
  /// Identifies the operator's CA that the proxy threads have been told to trust; 0 for none.
  private var trustedOperator: UInt64 = 0
  /// This node's renewed CA certificate, until it is committed to the Raft log.
  private var renewedAuthority: Certificate?
  /// The version of the trust bundle that was last checked for this node's CA.
  private var authorityJudgedUnder: UInt64?

  /// Why obtaining certificates keeps failing, for `status`; nil if it works or has only just begun to fail.
  public var trouble: String? { troubles.lasting }

  /// The earliest expiry of a workload certificate while renewal is impossible, in seconds since 1970.
  public var endOfTraffic: Int64? { source.isDry ? workloads.values.compactMap { $0.leaf?.notAfter }.min() : nil }

  public init(
    cluster: ClusterRuntime, system: SocketActorSystem, authority: NodeCA, directory: String, node: NodeIdentity,
    trust: TrustBundle, operatorRoots: [Certificate], lifetimes: IssuedLifetimes, clock: WallClock, seed: UInt64,
    changed: @escaping @Sendable (Holdings) async -> Void,
    report: @escaping @Sendable (String) -> Void
  ) {
    self.cluster = cluster
    source = CertificateSource(cluster: cluster, system: system, authority: authority, lifetimes: lifetimes, clock: clock)
    self.authority = authority
    self.directory = directory
    self.node = node
    self.trust = trust
    formerRoots = operatorRoots
    self.clock = clock
    self.changed = changed
    self.report = report
    schedule = RenewalSchedule(seed: seed)
    isSelfIssued = node.leaf?.issuer == authority.certificate.subject
  }

  public var holdings: Holdings {
    let roots = operatorRoots
    return Holdings(
      node: node, workloads: workloads.filter { denial(of: $0.key) == nil }, trust: trust,
      signers: roots.isEmpty ? trust.authorities : trust.authorities.filter { !roots.contains($0) }, uncertified: uncertified)
  }

  /// Follows the trust bundle and renews until cancelled.
  public func run() async {
    // Trust is followed in its own task: a renewal may wait for a dead node, but a forgotten one must be refused at once.
    async let following: Void = followTrustChanges()
    async let watching: Void = watchValidity()
    async let waking: Void = wakeup.signal(atChangesOf: cluster)
    var pauses: Backoff = Self.retries
    while !Task.isCancelled {
      await followOperator()
      await keepAuthority()
      await announce(authority.certificate)
      await removeReplacedAuthorities()
      let wasHolderAway = source.isHolderAway
      await renewDue()
      // This request doubles as a probe that detects when the CA role's holder responds again.
      if wasHolderAway, source.isHolderAway { await once(Self.nodeName) { await self.renewNode() } }
      if !pollsFast { pauses.reset() }
      try? await Task.sleep(for: (pollsFast ? pauses.next() : Self.retries.limit) + cluster.gracePeriod / 8)
      if isAtRest { await wakeup.wait(atMost: RenewalPollInterval.renewalInterval) }
    }
    _ = await (following, watching, waking)
  }

  /// The pauses between attempts. Each attempt costs the CA a signature, and nodes that start together all wait for it.
  private static let retries = Backoff(from: .milliseconds(50), upTo: .milliseconds(250))

  /// Whether nothing is missing, failing or being replaced, and no certificate is short-lived, so that checks can be rare.
  private var isAtRest: Bool {
    !isSelfIssued && !awaitsCertificates && troubles.isEmpty && renewedAuthority == nil && !cluster.view.hasRenewedAuthorities
      && RenewalPollInterval.areLongLived([node.leaf] + workloads.values.map(\.leaf))
  }

  private func followTrustChanges() async {
    for await _ in cluster.changes(of: [.trust, .objects, .auxiliary]) {
      await followTrust()
      if workloads.values.contains(where: isOfFormerDomain) { wakeup.signal() }
      await followOperator()
    }
  }

  /// Sets the accounts that need certificates, each with a workload as proof, and obtains the missing certificates.
  ///
  /// Returns without them when the authority cannot be reached before `limit`; they are tried again in the background.
  ///
  /// - Parameter version: grows with each change of the workloads. Accounts with a lower version than the last call's are ignored.
  public func want(_ accounts: [AccountKey: WorkloadKey], version: UInt64, within limit: Duration) async {
    if version >= wantedVersion {
      wantedVersion = version
      wanted = accounts
      for key in workloads.keys where accounts[key] == nil {
        workloads[key] = nil
        selfSigned.remove(key)
        troubles.end("\(key)")
      }
      for key in accounts.keys.sorted() where workloads[key] == nil { load(key) }
    }
    let deadline = ContinuousClock.now + limit
    var pauses: Backoff = Self.retries
    while ContinuousClock.now < deadline, awaitsCertificates {
      await renewDue()
      if awaitsCertificates { try? await Task.sleep(for: pauses.next()) }
    }
    await changed(holdings)
  }

  /// Whether to retry quickly, because a certificate is missing and no failure has become persistent yet.
  private var pollsFast: Bool {
    (isSelfIssued || awaitsCertificates) && troubles.lasting == nil
  }

  /// The wanted accounts that have no valid certificate, or that this worker node may not host.
  private var uncertified: Set<AccountKey> {
    let now = clock.seconds
    return Set(wanted.keys.filter { workloads[$0]?.leaf?.isValid(at: now) != true || denial(of: $0) != nil })
  }

  private var awaitsCertificates: Bool { uncertified.contains { denial(of: $0) == nil } }

  /// Why this worker node may not host the account, if so. Its grant may be narrowed while its workloads run.
  private func denial(of account: AccountKey) -> DeniedAction? {
    guard asWorker != nil else { return nil }
    return cluster.view.control.rights.denial(
      toHost: account.namespace, account: account.serviceAccount, on: cluster.local.name)
  }

  private func load(_ key: AccountKey) {
    do {
      workloads[key] = try WorkloadIdentity(
        directory: directory, trustDomain: authority.trustDomain, aliases: trust.aliases, namespace: key.namespace.string,
        serviceAccount: key.serviceAccount.string, now: clock.seconds)
      if let repair = workloads[key]?.repair { report(repair) }
      // Requires a leader: without one no replacement can be issued, and this node's trust bundle may be the stale part.
      if cluster.view.raft.leader != nil, workloads[key].map(isOutdated) == true { workloads[key]?.dropCertificate() }
    } catch {
      complain("\(key)", "the key of \(key): \(error)")
    }
  }

  /// Whether peers may refuse a stored certificate, because the CA or trust domain changed while the account was unused.
  private func isOutdated(_ stored: WorkloadIdentity) -> Bool {
    guard let leaf = stored.leaf else { return false }
    return isOfFormerDomain(stored) || issuers.isOfFormerAuthority(leaf, in: cluster.view)
      || (try? trust.verify(chain: stored.chain, at: clock.seconds, as: .client)) == nil
  }

  // MARK: Validity

  /// Why an account has no valid certificate; nil when it has one.
  public func problem(of account: AccountKey) async -> String? {
    if let denial = denial(of: account) { return denial.description }
    guard let defect = CertificateDefect(of: workloads[account]?.leaf, at: clock.seconds) else { return nil }
    if !lastUncertified.contains(account) { await noteUncertified() }
    return "the certificate of service account \(account) \(defect)" + (troubles["\(account)"].map { "; \($0)" } ?? "")
  }

  /// Checks validity apart from the renewals, which wait for other nodes: an expiry or a clock change can come at any time.
  private func watchValidity() async {
    while !Task.isCancelled {
      do {
        try await keepOwnCertificatesValid()
        troubles.end(Self.validityName)
      } catch { complain(Self.validityName, "this node cannot certify itself: \(error)") }
      await noteUncertified()
      try? await Task.sleep(for: isAtRest ? RenewalPollInterval.validityInterval : .milliseconds(500))
    }
  }

  private static let validityName = "validity"

  private func noteUncertified() async {
    let present = uncertified
    guard present != lastUncertified else { return }
    lastUncertified = present
    await changed(holdings)
  }

  /// Replaces this node's CA certificate and its own certificate if they are not valid now, without asking another node.
  private func keepOwnCertificatesValid() async throws {
    let now = clock.seconds
    let hasNewAuthority = try authority.renewIfInvalid(at: now)
    if hasNewAuthority { renewedAuthority = nil }
    if hasNewAuthority, asWorker == nil {
      let own = authority.certificate
      trust = try TrustBundle(
        trustDomain: trust.trustDomain, aliases: trust.aliases,
        authorities: trust.authorities.filter { !$0.isRenewal(of: own) } + [own],
        version: trust.version, nodes: trust.nodes)
    }
    let hasNewLeaf = try node.selfIssueIfInvalid(by: authority, at: now)
    if hasNewLeaf { isSelfIssued = true }
    if hasNewAuthority { await cluster.trustChanged(trust) }
    if hasNewLeaf { try await cluster.renewed(node) }
    if hasNewAuthority || hasNewLeaf { await changed(holdings) }
  }

  // MARK: Trust

  /// This node's entry among the trust bundle's worker nodes; nil on a control node.
  private var asWorker: KnownNodes.Worker? { trust.nodes?.workers[cluster.local.name] }

  private func followTrust() async {
    // Keep the trust bundle saved by an earlier run until the Raft log has caught up with it.
    let version: UInt64 = cluster.view.control.trust.version.number
    // The trust domain may have got a further name at the same version. The bundle has its aliases and one name of its own.
    let hasNewName: Bool = cluster.workloadDomains.all.count > trust.aliases.count + 1
    if version > trust.version || (version == trust.version && hasNewName) { await renewTrust() }
  }

  private func isOfFormerDomain(_ identity: WorkloadIdentity) -> Bool {
    guard !trust.aliases.isEmpty, case let domains = cluster.workloadDomains else { return false }
    return domains.others.contains(identity.id.trustDomain)
  }

  public func trustBundle(in control: ControlState) -> TrustBundle? {
    try? control.trustBundle(
      of: cluster.local.name, own: authority.certificate, trustDomain: authority.trustDomain, operatorRoots: operatorRoots)
  }

  private func renewTrust() async {
    let control = cluster.view.control
    guard let next = trustBundle(in: control) else {
      return complain("trust", "the trust bundle of revision \(control.trust.version) cannot be used")
    }
    troubles.end("trust")
    for key in wanted.keys where denial(of: key) != nil { troubles.end("\(key)") }
    trust = next
    await cluster.trustChanged(next)
    await changed(holdings)
  }

  // MARK: An operator's authority

  private static let operatorName = "operator's authority"
  private var issuers: LeafIssuers {
    LeafIssuers(operatorAuthority: authority.operatorAuthority, formerRoots: formerRoots, trust: trust)
  }
  private var operatorRoots: [Certificate] { issuers.operatorRoots }

  /// Trusts an operator's new CA before it signs anything, and the former CA until no certificate needs it.
  private func followOperator() async {
    let view = cluster.view
    // After a start, this node may still be replaying its log.
    guard view.control.trust.version.number >= trust.version, view.control.hasHistory else { return }
    switch secret.news(in: view.control, secrets: cluster.secrets, now: clock.seconds) {
    case .same: break
    case .unusable(let reason): return complain(Self.operatorName, reason)
    case .changed(let new):
      troubles.end(Self.operatorName)
      let previousRoots = operatorRoots
      authority.operatorAuthority = new
      formerRoots = previousRoots.filter { new?.roots.contains($0) != true }
      if previousRoots != operatorRoots { await operatorRootsChanged() }
      trustedOperator = new?.id ?? 0
    }
    let leaves: [Certificate] = [node.leaf].compactMap(\.self) + holdings.workloads.values.compactMap(\.leaf)
    await cluster.report(authorities: issuers.use(by: leaves, trusting: trustedOperator))
    // Drop the former roots once all nodes use only the present CA. The id 0 stands for the nodes' own CAs.
    if !formerRoots.isEmpty, cluster.view.isAlone(authority.operatorAuthority?.id ?? 0) {
      formerRoots = []
      await operatorRootsChanged()
    }
  }

  private func operatorRootsChanged() async {
    do { try OperatorRoots(in: directory).keep(operatorRoots) } catch {
      complain(Self.operatorName, "the roots of the operator's authority cannot be kept: \(error)")
    }
    schedule.judgeAgain()
    await renewTrust()
  }

  /// Renews this node's CA in time, so that all nodes know the next certificate before the present one expires.
  private func keepAuthority() async {
    do {
      if authorityJudgedUnder != trust.version {
        authorityJudgedUnder = trust.version
        if try authority.use(trusted: asWorker?.authorities ?? trust.authorities) {
          renewedAuthority = nil
          await changed(holdings)
        }
      }
      if renewedAuthority == nil {
        switch try authority.renewal(at: clock.seconds) {
        case .notDue: troubles.end(Self.authorityName)
        case .due(let certificate): renewedAuthority = certificate
        case .operatorsTask:
          complain(
            Self.authorityName,
            "the authority of this node ends soon (mesh-node cert list); put a certificate that your root has signed anew "
              + "into \(directory)/ca-cert.pem and restart the node")
        }
      }
      if let renewedAuthority { await announce(renewedAuthority) }
    } catch { complain(Self.authorityName, "renewing the authority of this node: \(error)") }
  }

  private static let authorityName = "authority"

  /// On the CA role's holder, removes the old certificates of renewed CAs once all nodes have the new ones.
  private func removeReplacedAuthorities() async {
    let view = cluster.view
    guard view.heldRoles.contains(.certificateAuthority), view.hasRenewedAuthorities else { return }
    for anchor in view.replacedAuthorities(by: await cluster.progress()) {
      guard let epoch = await cluster.epoch(of: .certificateAuthority) else { return }
      _ = try? await cluster.propose(.removeTrustAnchor(fingerprint: anchor.fingerprint, epoch: epoch), within: .seconds(2))
    }
  }

  /// Adds one of this node's CA certificates to the trust bundle, unless it is already there.
  private func announce(_ authority: Certificate) async {
    let view = cluster.view
    let own = view.control.trust.anchors(of: cluster.local.name)
    guard view.raft.leader != nil, !own.contains(where: { $0.certificate == authority.der }),
      !view.control.trust.anchors.contains(where: { $0.certificate == authority.der })
    else { return }
    _ = try? await cluster.propose(.addTrustAnchor(node: cluster.local.name, certificate: authority.der), within: .seconds(2))
  }

  // MARK: Certificates

  /// Renews each certificate of the node and its workloads that is missing, due, or only a stand-in.
  private func renewDue() async {
    let now = clock.seconds
    schedule.leavingAuthorities = cluster.view.leavingAuthorities
    // A certificate that this node has signed itself is replaced by one from the holder of the role.
    if isSelfIssued, !source.standsIn { await once(Self.nodeName) { await self.renewNode() } }
    for key in wanted.keys.sorted() where denial(of: key) == nil {
      let canReplaceSelfSigned = selfSigned.contains(key) && !source.isUnanswered
      let needsReplacement = workloads[key].map(isOfFormerDomain) == true || canReplaceSelfSigned
      guard needsReplacement || isDue("\(key)", workloads[key]?.chain ?? [], at: now) else {
        // A stored certificate becomes good again when its CA is back in the bundle.
        if !selfSigned.contains(key) { troubles.end("\(key)") }
        continue
      }
      await once("\(key)") { await self.renewWorkload(key) }
    }
    guard isDue(Self.nodeName, node.chain, at: now) || (node.hasLapsed && source.standsIn) else { return }
    await once(Self.nodeName) { await self.renewNode(byItself: source.standsIn) }
  }

  private var authorityEpoch: UInt64 { cluster.view.control.roles[.certificateAuthority].epoch.number }

  private func isDue(_ name: String, _ chain: [Certificate], at now: Int64) -> Bool {
    if let leaf = chain.first, issuers.isOfFormerAuthority(leaf, in: cluster.view) { return true }
    return schedule.isDue(name, chain, trust: trust, epoch: authorityEpoch, at: now)
  }

  private static let nodeName = "node"

  /// Runs `renew`, unless a renewal of the certificate with this name is already under way.
  private func once(_ name: String, _ renew: () async -> Void) async {
    guard underWay.insert(name).inserted else { return }
    await renew()
    underWay.remove(name)
  }

  private func renewNode(byItself: Bool = false) async {
    do {
      let chain = try await verified(byItself ? source.sign(node) : source.request(for: node))
      try node.renew(chain)
      isSelfIssued = byItself
      settled(Self.nodeName)
      try await cluster.renewed(node)
      await changed(holdings)
    } catch {
      let effect = source.standsIn && !byItself ? "; it signs its own certificates meanwhile" : ""
      complain(Self.nodeName, "renewing the certificate of node \(cluster.local.name): \(error)\(effect)")
    }
  }

  private func renewWorkload(_ key: AccountKey) async {
    if workloads[key] == nil { load(key) }
    guard var identity = workloads[key], let workload = wanted[key] else { return }
    do {
      guard let entry = await cluster.signedEntry(namespace: workload.namespace, name: workload.name) else { return }
      let byItself = source.standsIn
      let chain = try await byItself ? source.sign(identity.key, of: key) : source.request(for: identity.key, shownBy: entry)
      try identity.renew(verified(chain))
      // The account may have been withdrawn meanwhile.
      guard wanted[key] != nil else { return }
      workloads[key] = identity
      if byItself { selfSigned.insert(key) } else { selfSigned.remove(key) }
      settled("\(key)")
      await changed(holdings)
    } catch {
      // Record no error for an account that was withdrawn or denied meanwhile, since nothing would ever clear it.
      guard wanted[key] != nil, denial(of: key) == nil else { return }
      complain("\(key)", "getting the certificate of \(identity.id): \(error)")
    }
  }

  private func verified(_ chain: [Certificate]) throws -> [Certificate] {
    _ = try trust.verify(chain: chain, at: clock.seconds, as: .server)
    return chain
  }

  private func settled(_ name: String) {
    schedule.renewed(name, epoch: authorityEpoch, at: clock.seconds)
    troubles.end(name)
    wakeup.signal()
  }

  private func complain(_ name: String, _ text: String) {
    // Report nothing while a new cluster forms: nobody can issue yet, and the node already says whom it waits for.
    if troubles.note(name, text), cluster.view.awaitedFounders.isEmpty { report(text) }
  }
}
