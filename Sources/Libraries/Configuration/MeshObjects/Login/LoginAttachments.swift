import Primitives
import SnapshotModel

/// The SecurityPolicies of a configuration, joined with their Secrets, routes and Gateways.
package struct LoginAttachments: Sendable {
  /// The object kinds that determine which routes a SecurityPolicy protects, and how.
  package static let kinds: Set<ObjectKind> = [
    .securityPolicy, .secret, .referenceGrant, .kubernetesGateway, .listenerSet, .httpRoute, .grpcRoute, .gateway,
    .virtualService, .backendTLSPolicy, .configMap,
  ]

  package struct Policy: Sendable {
    package let key: ObjectKey
    /// The Gateways at which this policy can apply to requests.
    package fileprivate(set) var gateways: Set<ObjectKey> = []
    /// The Secrets that this policy may read.
    package fileprivate(set) var secrets: [ObjectKey] = []
    /// Each target's condition, keyed by the target's Gateways, or by the target itself if it has none.
    fileprivate(set) var ancestors: [ObjectKey: GatewayAPI.Condition] = [:]
    fileprivate var warnings: [String] = []
    /// The policy's coverage gaps, which `GuardCoverage` reports.
    fileprivate(set) var gaps: [GuardGap] = []
  }

  /// A Gateway or ListenerSet, or one of its listeners.
  struct Place: Hashable {
    let owner: ObjectKey
    var listener: String?
  }

  /// Oldest first.
  package private(set) var policies: [Policy] = []
  /// Parallel to `policies`.
  package private(set) var logins: [Login] = []
  /// The index in `policies` of the policy that protects each route or rule.
  package private(set) var targets: [GatewayLogins.Target: Int] = [:]
  /// The route objects that name each Gateway, without their delegates.
  package private(set) var routes: [ObjectKey: Set<GatewayLogins.Target>] = [:]
  /// The index in `policies` of the policy that protects each Gateway or listener.
  private(set) var places: [Place: Int] = [:]
  private(set) var objects: [ObjectKey: MeshObject] = [:]
  /// The Gateways of each route object.
  private(set) var parents: [ObjectKey: Set<ObjectKey>] = [:]

  /// - Parameters:
  ///   - teams: the teams' namespaces, whose policies cannot replace the login of another namespace's Gateway.
  ///   - withoutPolicies: whether to find the routes of Gateways even if there is no SecurityPolicy.
  package init(_ all: [StoredObject], teams: Set<String>, withoutPolicies: Bool = false) {
    let written: [StoredObject] = all.filter { $0.key.kind == .securityPolicy }.sorted(by: StoredObject.isOlder)
    if written.isEmpty, !withoutPolicies { return }
    for stored in all where Self.kinds.contains(stored.key.kind) { objects[stored.key] = stored.object }
    findParents(teams: teams)
    let secrets = LoginSecrets(all)
    let authorities = ProviderAuthorities(all)
    let settings: MeshObject? = all.first { $0.key == MeshConfiguration.key }?.object
    let root: String = MeshConfiguration.of(settings)?.rootNamespace ?? MeshConfiguration.key.namespace
    for stored in written {
      guard case .securityPolicy(let spec) = stored.object.spec else { continue }
      // A policy without a method opens its targets. One that has only unenforced restrictions must not do that.
      if !spec.hasMethod, spec.hasOtherGuards { continue }
      add(spec, stored, secrets, authorities, root: root)
    }
    judgeDelegates(teams: teams)
    for index in policies.indices where teams.contains(policies[index].key.namespace) { confine(index) }
  }

  /// Returns the index of a listener's login policy. A ListenerSet inherits its Gateway's unless it has its own.
  package func login(of owner: ObjectKey, listener: String? = nil) -> Int? {
    places[Place(owner: owner, listener: listener)] ?? places[Place(owner: owner)] ?? places[Place(owner: gateway(of: owner))]
  }

  /// Returns a ListenerSet's parent Gateway, or the key itself for a Gateway.
  func gateway(of owner: ObjectKey) -> ObjectKey {
    guard case .listenerSet(let set)? = objects[owner]?.spec else { return owner }
    return set.parentKey(from: owner.namespace)
  }

  package var findings: [Finding] {
    zip(policies, logins).flatMap { policy, login -> [Finding] in
      let reasons: [String] = [login.problem.map { "its routes answer 500: \($0)" }].compactMap(\.self) + policy.warnings
      return reasons.map {
        Finding(severity: .warning, code: Finding.Code.login, object: policy.key.description, path: .spec, reason: $0)
      }
    }
  }

  /// The conditions of a policy's status, by ancestor.
  func conditions(of index: Int) -> [(ancestor: ObjectKey, accepted: GatewayAPI.Condition)] {
    policies[index].ancestors.sorted { $0.key < $1.key }.map { ancestor, condition in
      guard let problem = logins[index].problem else { return (ancestor, condition) }
      return (ancestor, GatewayAPI.Condition("Accepted", false, "Invalid", "its routes answer 500: \(problem)"))
    }
  }

  // MARK: Routes

  /// Fills `routes` and `parents` from the Gateways that each route object names.
  private mutating func findParents(teams: Set<String>) {
    for (key, object) in objects {
      var gateways: Set<ObjectKey> = []
      switch object.spec {
      case .httpRoute(let route): gateways = self.gateways(of: route.common.parents, in: key.namespace)
      case .grpcRoute(let route): gateways = self.gateways(of: route.common.parents, in: key.namespace)
      case .virtualService(let service):
        for name in service.gateways {
          let parts: [Substring] = GatewayName.resolve(name, namespace: key.namespace).split(separator: "/")
          if parts.count == 2 {
            gateways.insert(ObjectKey(kind: .gateway, namespace: String(parts[0]), name: String(parts[1])))
          }
        }
      default: continue
      }
      for gateway in gateways { routes[gateway, default: []].insert(GatewayLogins.Target(key)) }
      // A team cannot attach another namespace's login to its own hosts through delegation.
      for route in [key] + delegates(of: key) where route.namespace == key.namespace || !teams.contains(key.namespace) {
        parents[route, default: []].formUnion(gateways)
      }
    }
  }

  private func gateways(of references: [GatewayAPI.ObjectReference], in namespace: String) -> Set<ObjectKey> {
    Set(
      references.compactMap { reference -> ObjectKey? in
        guard let key = reference.key(from: namespace) else { return nil }
        guard case .listenerSet(let set)? = objects[key]?.spec else { return key.kind == .kubernetesGateway ? key : nil }
        return set.parentKey(from: key.namespace)
      })
  }

  func delegates(of key: ObjectKey) -> [ObjectKey] {
    guard case .virtualService(let service)? = objects[key]?.spec else { return [] }
    return service.http.compactMap(\.delegate).map { $0.key(from: key.namespace) }
  }

  /// Checks the policies of delegates in another namespace than their root VirtualService. The root's login also covers its
  /// delegates, and only a policy of the root's own namespace may replace it.
  private mutating func judgeDelegates(teams: Set<String>) {
    for root in objects.keys.filter({ $0.kind == .virtualService }).sorted() {
      let isGuarded: Bool = targets[GatewayLogins.Target(root)].map { !logins[$0].isOpen } ?? false
      for delegate in delegates(of: root).removingRepeats() where delegate.namespace != root.namespace {
        guard let index = targets[GatewayLogins.Target(delegate)] else { continue }
        if teams.contains(root.namespace) {
          policies[index].warnings.append("the \(root) of a team delegates to the \(delegate), so requests by that way get 500")
        } else if isGuarded {
          logins[index].problem =
            "it would replace the login of the \(root), which delegates to it; delete one of the two policies"
        } else if teams.contains(delegate.namespace) {
          policies[index].warnings += unreachablePaths(of: logins[index], on: delegate, below: root)
        }
      }
    }
  }

  /// A team's login works only on the paths that the root VirtualService delegates to the team.
  private func unreachablePaths(of login: Login, on delegate: ObjectKey, below root: ObjectKey) -> [String] {
    guard let oidc = login.oidc, case .virtualService(let service)? = objects[root]?.spec else { return [] }
    let rules: [VirtualService.HTTPRoute] = service.http.filter {
      $0.delegate?.name == delegate.name && $0.delegate?.namespace == delegate.namespace
    }
    let prefixes: [String] = rules.flatMap(\.prefixes)
    let paths: [(field: String, path: String)] =
      (oidc.callbackAuthority == nil ? [("redirectURL", oidc.callbackPath)] : []) + [("logoutPath", oidc.logoutPath)]
    return paths.filter { _, path in !prefixes.contains { path.hasPrefix($0) } }.map { field, path in
      "the \(root) does not delegate \(path) to the team, so the login cannot answer there; "
        + "set \(field) to a path below \(prefixes.first ?? "/")"
    }
  }

  // MARK: Policies

  /// Builds a policy's login from its spec, Secrets and annotations, and attaches the login to the policy's targets.
  private mutating func add(
    _ spec: LoginPolicy, _ stored: StoredObject, _ secrets: LoginSecrets, _ authorities: ProviderAuthorities, root: String
  ) {
    let namespace: String = stored.key.namespace
    var policy = Policy(key: stored.key)
    var login: Login = secrets.login(of: spec, stored, warnings: &policy.warnings)
    policy.secrets = spec.secrets.map { $0.key(seenFrom: namespace) }.filter { secrets.permits($0, to: namespace) }
    if stored.object.meta.annotations[LoginPolicy.dashboardAnnotation] == "true" {
      login.servesDashboard = true
      if namespace != root || !spec.hasMethod {
        login.problem = "\(LoginPolicy.dashboardAnnotation) needs a policy with a login in the namespace \(root)"
      }
    }
    if let issuers = stored.object.meta.annotations[LoginPolicy.issuersAnnotation] {
      login.oidc?.otherIssuers = issuers.split { $0 == "," || $0.isWhitespace }.map(String.init)
    }
    login.oidc?.authorities = authorities.authorities(
      of: spec.oidc?.backends ?? [], from: namespace, warnings: &policy.warnings)
    if let written = stored.object.meta.annotations[LoginPolicy.claimHeadersAnnotation] {
      // Applications trust these headers, so client-supplied values must never reach them.
      let headers: [OpenIDLogin.ClaimHeader]? = LoginPolicy.claimHeaders(in: written)
      login.oidc?.claimHeaders = headers ?? []
      if headers == nil {
        login.problem = "\(LoginPolicy.claimHeadersAnnotation) is not a list such as x-user=sub,x-email=email; correct it"
      }
    }
    if Exposure.hasWritten(stored.object), !login.isOpen { login.promisedHeaders = Exposure.claimHeaders.map(\.header) }
    policies.append(policy)
    logins.append(login)
    for target in spec.targets { attach(policies.count - 1, to: target) }
  }

  /// Lets the policy at `index` protect one target, unless an older policy does, and records the status and the gaps.
  private mutating func attach(_ index: Int, to target: LoginPolicy.Target) {
    let key = ObjectKey(kind: target.kind, namespace: policies[index].key.namespace, name: target.name)
    let isGateway: Bool = [.gateway, .kubernetesGateway, .listenerSet].contains(key.kind)
    let gateways: Set<ObjectKey> = isGateway ? [gateway(of: key)] : parents[key] ?? []
    func note(_ effect: GuardGap.Effect, _ message: String) {
      let gap = GuardGap(effect, of: policies[index].key, code: Finding.Code.login, at: .spec, message, hint: nil)
      policies[index].gaps.append(gap)
    }
    func refuse(_ reason: String, _ message: String) {
      note(.unattached, message)
      for ancestor in gateways.isEmpty ? [key] : gateways {
        policies[index].ancestors[ancestor] = GatewayAPI.Condition("Accepted", false, reason, message)
      }
    }
    guard let object = objects[key] else {
      return refuse(
        "TargetNotFound", "the \(key) does not exist, so the policy does not protect it yet; check group, kind and name")
    }
    let sections: [String] = self.sections(of: key, object)
    let position: Int? = target.section.flatMap { sections.firstIndex(of: $0) }
    // Fail closed if the targeted rule or listener was renamed: the policy then blocks the whole object.
    if let section = target.section, position == nil {
      let problem: String = "the \(key) has no \(isGateway ? "listener" : "rule") named \(section); correct sectionName"
      logins[index].problem = problem
      note(.unattached, "its routes answer 500: \(problem)")
    }
    let place = Place(owner: key, listener: position.map { sections[$0] })
    let route = GatewayLogins.Target(key, rule: position)
    if let older = isGateway ? places[place] : targets[route], older != index {
      return refuse("Conflicted", "the older \(policies[older].key) protects the \(key) instead; delete one of the two")
    }
    if isGateway { places[place] = index } else { targets[route] = index }
    if gateways.isEmpty { refuse("TargetNotFound", "the \(key) names no Gateway, and logins are enforced only at gateways") }
    if key.kind == .virtualService, !gateways.isEmpty, !gateways.contains(where: { objects[$0] != nil }) {
      note(.unattached, "the Gateways of the \(key) do not exist, so the policy does not protect it yet")
    }
    if Self.hasOpaquePorts(object, section: target.section) {
      let remedy: String =
        "protect them with an AuthorizationPolicy, and add the annotation \(UnenforcedGuard.waiver): \"true\""
      note(.open, "the TCP, TLS and UDP ports of the \(key) have no login; \(remedy)")
    }
    policies[index].gateways.formUnion(gateways)
    for gateway in gateways where policies[index].ancestors[gateway] == nil { policies[index].ancestors[gateway] = .accepted }
  }

  private func sections(of key: ObjectKey, _ object: MeshObject) -> [String] {
    switch object.spec {
    case .kubernetesGateway, .listenerSet: object.spec.listeners.map(\.name)
    case .httpRoute(let route): route.rules.map(\.name)
    case .grpcRoute(let route): route.rules.map(\.name)
    default: []
    }
  }

  private static func hasOpaquePorts(_ object: MeshObject, section: String?) -> Bool {
    switch object.spec {
    case .kubernetesGateway, .listenerSet:
      object.spec.listeners.contains { !$0.carriesRequests && (section == nil || $0.name == section) }
    case .gateway(let gateway): gateway.servers.contains { !$0.carriesRequests }
    case .virtualService(let service): !service.tcp.isEmpty || !service.tls.isEmpty
    default: false
    }
  }

  /// Makes a team's policy fail if it applies at a Gateway that another namespace protects with a login.
  private mutating func confine(_ index: Int) {
    let policy: Policy = policies[index]
    let ownersWithLogin: [ObjectKey] = places.filter { !logins[$0.value].isOpen }.map(\.key.owner)
    let foreignOwners: [ObjectKey] = ownersWithLogin.filter {
      $0.namespace != policy.key.namespace && policy.gateways.contains(gateway(of: $0))
    }
    guard let owner = foreignOwners.min() else { return }
    logins[index].problem = "a team cannot replace the login of the \(owner); delete the policy"
  }
}

extension GatewayLogins.Target {
  init(_ key: ObjectKey, rule: Int? = nil) {
    self.init(kind: key.kind.rawValue, namespace: key.namespace, name: key.name, rule: rule)
  }
}
