import Cluster
import Consensus
import FeatureSupport
import HTTPClient
import HTTPCodec
import Membership
import MeshActors
import Networking
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry
import Traffic
import Transport

/// Does the login work that proxy threads cannot: it calls identity providers and other nodes, and holds cookie keys.
actor LoginController: LoginService, NodeComponent {
  typealias Dashboard = @Sendable (HTTPRequest) async -> HTTPResponse?

  private let refresher: SessionRefresher
  private let logouts: Logouts
  private let providers: ProviderClient
  private let passwords = PasswordChecker()
  private let cluster: any ClusterAccess
  private let served: ServedLogins
  /// What the proxy threads read: cookie keys, logouts and problems.
  private let sharedState: SharedLoginState
  private let clock: WallClock
  private let warn: @Sendable (String) -> Void
  private var dashboard: Dashboard?
  /// The number of requests in flight, by policy and by namespace.
  private var waiting: [String: Int] = [:]
  /// The record from which each key given to the proxy was derived, by `Login.keyName`.
  private var keySources: [String: CookieKey] = [:]
  private var keyTroubles: [String: String] = [:]
  /// The logins, by `Login.keyName`, whose logout lists this process has synchronised with a peer.
  private var compared: Set<String> = []

  init(
    cluster: any ClusterAccess, served: ServedLogins, desk sharedState: SharedLoginState, client: HTTPClient,
    allowlist: EgressAllowlist,
    allowedHosts: Set<String>, directory: String, warn: @escaping @Sendable (String) -> Void
  ) {
    self.cluster = cluster
    self.served = served
    self.sharedState = sharedState
    self.warn = warn
    clock = cluster.clock
    providers = ProviderClient(client: client, allowlist: allowlist, allowedHosts: allowedHosts, clock: clock)
    refresher = SessionRefresher(providers: providers, clock: clock)
    logouts = Logouts(cluster: cluster, desk: sharedState, directory: directory)
    sharedState.change { [self] in $0.service = self }
  }

  func use(_ dashboard: @escaping Dashboard) { self.dashboard = dashboard }

  // MARK: Upkeep

  /// While no login is configured, this only waits for a change.
  func run() async {
    await Reconciler(wakeup: served.changes).run {
      await keepUp()
      return served.state.all.isEmpty && !served.state.isKeyOutdated ? .never : .after(LoginServiceLimits.upkeepInterval)
    }
  }

  func stop(_ phase: StopPhase) async { if case .closing = phase { _ = await logouts.save() } }

  nonisolated func problems() async -> [Problem] {
    sharedState.problems.map { Problem(.loginFailure, $0) }
      + sharedState.warnings.map { Problem(.loginFailure, $0, severity: .warning) }
  }

  /// A node whose gateways have no login reports no metrics.
  nonisolated func metrics() async -> [MetricFamily] {
    let problems = sharedState.facts.problems
    let working: [([String], Double)] = served.state.local.sorted().map { ([$0], problems[$0] == nil ? 1 : 0) }
    return working.isEmpty ? [] : [MetricFamily(\.meshLoginWorking, working)]
  }

  /// One round of upkeep: renews cookie keys and provider data, saves and compares the logouts, and publishes the problems.
  private func keepUp() async {
    let state: ServedLogins.State = served.state
    let withCookies: [Login] = state.all.filter { $0.oidc != nil }
    let local: [Login] = withCookies.filter { state.local.contains($0.policy) && $0.problem == nil }
    if !withCookies.isEmpty || state.isKeyOutdated { await writeKey() }
    let keyNames: Set<String> = Set(local.map(\.keyName))
    keySources = keySources.filter { keyNames.contains($0.key) }
    sharedState.change { $0.keys = $0.keys.filter { keyNames.contains($0.key) } }
    for login in local { await takeKey(of: login) }
    await refresher.forgetOldResults()
    var problems: [String: String] = await logouts.save(keeping: Set(withCookies.map(\.policy)))
    problems.merge(await providers.keep(local)) { $1 }
    for login in state.all where state.local.contains(login.policy) {
      let needsCrypt: Bool = login.passwords?.hashes.values.contains { $0.hasPrefix("$") && !$0.hasPrefix("$apr1$") } ?? false
      if needsCrypt, !PasswordHash.hasCrypt { problems[login.policy] = PasswordHash.lackOfCrypt }
      let lacksKey: Bool = keyNames.contains(login.keyName) && keySources[login.keyName] == nil
      let keyTrouble: String? = lacksKey ? keyTroubles[login.policy] : nil
      if let reason = login.problem ?? keyTrouble { problems[login.policy] = "its routes answer 500: \(reason)" }
    }
    let warnings: [String: String] = await providers.warnings
    let alreadyWarned: [String] = sharedState.problems + sharedState.warnings
    sharedState.change { [problems] in
      $0.problems = problems
      $0.warnings = warnings
    }
    for problem in sharedState.problems + sharedState.warnings where !alreadyWarned.contains(problem) { warn(problem) }
    await logouts.compare((cluster.isWorker ? local : withCookies).map(\.policy))
  }

  /// The holder of the configuration role replaces the key after a node was forgotten. Any control node makes the first one, since the
  /// holder may not serve a policy that is on trial.
  private func writeKey() async {
    let view: ClusterView = cluster.view
    let isDue: Bool = view.heldRoles.contains(.configuration) || CookieKey(in: view.control) == nil
    guard isDue, view.quorum.isReachable, cluster.secrets.isShared else { return }
    let members: Set<String> = CookieKey.members(of: view.control)
    guard let next = CookieKey.successor(of: CookieKey(in: view.control), members: members, cluster.secrets) else { return }
    var change = AuxiliaryChange()
    change.puts = [ObjectPut(key: CookieKey.recordKey, bytes: next.bytes)]
    change.preconditions[CookieKey.recordKey] = view.control.version(of: CookieKey.recordKey)
    _ = try? await cluster.write(change, author: "\(cluster.local.name): the key of logins", within: LoginServiceLimits.keyTime)
  }

  /// Gives the proxy a login's current cookie key; false if there is none. A worker node keeps the old key until it gets a new
  /// one.
  @discardableResult private func takeKey(of login: Login) async -> Bool {
    let name: String = login.keyName
    guard let source = served.state.key else {
      let isWaiting: Bool = cluster.view.quorum.isReachable
      keyTroubles[login.policy] = isWaiting ? nil : "the cluster cannot make the key of its cookies without a quorum"
      return false
    }
    if keySources[name] == source { return true }
    var key: [UInt8]?
    if cluster.isWorker {
      key = await borrowKey(of: login)
    } else {
      key = source.key(named: name, cluster.secrets)
      keyTroubles[login.policy] =
        key == nil ? "this node cannot open the key of its cookies: it lacks the key of the Secrets" : nil
    }
    guard let key, key.count == AEAD.keyBytes else { return keySources[name] != nil }
    // A node that was away must not admit a cookie that was revoked meanwhile.
    await logouts.load(login.policy)
    if !compared.contains(name) { await logouts.compare([login.policy]) }
    compared.insert(name)
    guard source == served.state.key else { return keySources[name] != nil }
    keySources[name] = source
    sharedState.change { $0.keys[name] = key }
    return true
  }

  private func borrowKey(of login: Login) async -> [UInt8]? {
    let view = cluster.view
    let name = login.keyName
    var reason: String = "no control node is in reach"
    // Ask the leader first, since another node might still have the old key.
    let nodes: [NodeName] = [view.raft.leader].compactMap(\.self) + cluster.nodesInReach.filter(view.isControlNode).shuffled()
    for node in nodes.prefix(CredentialLimits.askedMax) {
      do {
        return try await cluster.call(LoginActor.self, on: node, within: LoginServiceLimits.nodeTime) { try await $0.key(name) }
      } catch { reason = (error as? MeshError)?.message ?? "\(error)" }
    }
    keyTroubles[login.policy] = "this worker node has not been given the key of its cookies: \(reason)"
    return nil
  }

  // MARK: Questions of other nodes

  func refreshHere(_ session: LoginSession, of login: Login, _ oidc: OpenIDLogin) async -> Result<
    LoginSession, LoginFailure
  > {
    await refresher.refresh(session, of: login, oidc)
  }

  func revoke(_ logins: RevokedLogins, of policy: String, spreads: Bool) async {
    await logouts.add(logins, of: policy, spreads: spreads)
  }

  func revoked(of policy: String, unless digest: [UInt8]) async -> [UInt8] {
    await logouts.set(of: policy, unless: digest)
  }

  // MARK: Questions of the workers

  nonisolated func ask(
    _ question: LoginQuestion, for login: Login, by client: LoginClient, then: @escaping @Sendable (LoginAnswer) -> Void
  ) {
    if case .password(let password, let hash) = question {
      return passwords.check(password, against: hash, of: login, for: client, then: then)
    }
    Task(priority: .high) { then(await self.answer(question, login)) }
  }

  private func answer(_ question: LoginQuestion, _ login: Login) async -> LoginAnswer {
    // Logouts bypass the limit on waiting requests, so that a flood cannot block them.
    if case .logout(let session?) = question, let oidc = login.oidc {
      // Another copy of the cookie may have been refreshed since.
      let end: UInt64 = max(session.ends, UInt64(max(0, clock.seconds)) + oidc.refreshSeconds)
      await logouts.add(RevokedLogins(session.id, until: end), of: login.policy, spreads: true)
    }
    let ofPolicy: Int = waiting[login.policy] ?? 0
    let inNamespace: Int = waiting[login.namespace] ?? 0
    let hasRoom = ofPolicy < LoginServiceLimits.waitingMax && inNamespace < LoginServiceLimits.waitingInNamespaceMax
    // A policy's first request always passes, even if other policies have used up the namespace's limit.
    guard ofPolicy == 0 || hasRoom else {
      return .failed(.unavailable("too many requests wait for this login"))
    }
    let names: [String] = [login.policy, login.namespace]
    for name in names { waiting[name, default: 0] += 1 }
    defer { for name in names { waiting[name] = waiting[name].flatMap { $0 > 1 ? $0 - 1 : nil } } }
    if case .dashboard(let request) = question {
      return await dashboard?(request).map { .page($0) } ?? .failed(.unavailable("the node is starting"))
    }
    guard let oidc = login.oidc else { return .failed(.misconfigured("the policy has no oidc")) }
    do throws(LoginFailure) {
      switch question {
      case .key:
        await waitForKey(of: login)
        return .done
      case .rejection(let reason):
        await providers.note(rejection: reason, of: login)
        return .done
      case .provider, .logout: return .provider(try await providers.provider(of: login, oidc))
      case .code(let code, let verifier, let nonce, let callback):
        let grant: [(String, String)] = [
          ("grant_type", "authorization_code"), ("code", code), ("redirect_uri", callback), ("code_verifier", verifier),
        ]
        let new = LoginSession(id: LoginID(high: .random(in: .min ... .max), low: .random(in: .min ... .max)))
        let (session, idToken): (LoginSession, String?) = try await providers.trade(
          grant, for: login, oidc, continuing: new, .nonce(nonce))
        return .session(session, idToken: idToken)
      case .refresh(let session): return .session(try await refresh(session, of: login, oidc).get(), idToken: nil)
      case .password, .dashboard: preconditionFailure("these are answered without a provider")
      }
    } catch { return .failed(error) }
  }

  private func waitForKey(of login: Login) async {
    let deadline: ContinuousClock.Instant = .now + LoginServiceLimits.keyTime
    while !(await takeKey(of: login)), ContinuousClock.now < deadline { try? await Task.sleep(for: .milliseconds(200)) }
  }

  /// Asks the node that owns the session's id, then the next node. Refreshes locally only if neither responds.
  private func refresh(_ session: LoginSession, of login: Login, _ oidc: OpenIDLogin) async -> SessionRefresher.Outcome {
    let view: ClusterView = cluster.view
    let control: [NodeName] = cluster.nodesInReach.filter { !view.control.rights.isWorker($0) }
    // Hosts without a gateway may be unable to reach the provider.
    let withGateways: Set<NodeName> = Set(view.registry.workloads(live: []).filter(\.entry.isGateway).map(\.owner))
    let candidates: [NodeName] =
      control.contains(where: withGateways.contains) ? control.filter(withGateways.contains) : control
    let owners: (owner: NodeName, next: NodeName?)? = RateLimitOwners.of(Array("\(session.id.high)".utf8), among: candidates)
    for node in [owners?.owner, owners?.next].compactMap(\.self).prefix(while: { $0 != cluster.local.name }) {
      let reply: [UInt8]? = try? await cluster.call(LoginActor.self, on: node, within: LoginServiceLimits.ownerTime) {
        try await $0.refresh(login.policy, session.bytes)
      }
      if let reply { return RefreshReply.outcome(of: reply) }
    }
    return await refresher.refresh(session, of: login, oidc)
  }
}
