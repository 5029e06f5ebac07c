import Primitives

/// Finds the gaps in access controls (guards) for one state of the configuration and the registry.
public final class GuardCoverage {
  /// The kinds of access control objects whose coverage is checked.
  public static let guardKinds: Set<ObjectKind> = Set(ObjectKind.allCases.filter(\.traits.isGuard) + [.httpRoute, .grpcRoute])
  /// The object kinds that affect which traffic the access controls cover.
  public static let kinds: Set<ObjectKind> = guardKinds.union(portKinds).union([.virtualService, .namespace, .ingress])
  private static let portKinds: Set<ObjectKind> = [
    .service, .serviceEntry, .gateway, .kubernetesGateway, .listenerSet, .gatewayClass, .configMap,
  ]

  private let targets: PolicyTargets
  private lazy var ports = GuardedPorts(targets)
  private lazy var shadowed = ShadowedRoutes(targets)
  /// The login policies, resolved without their Secrets, which do not affect what they attach to.
  private lazy var logins: [ObjectKey: LoginAttachments.Policy] = {
    let written: [StoredObject] = LoginAttachments.kinds.subtracting([.secret]).flatMap(targets.all)
    let budget: [StoredObject] = [targets.stored(MeshConfiguration.key)].compactMap(\.self)
    let all: [StoredObject] = CompileBudget.fitting(written + budget, domain: targets.settings.domain)
    return Dictionary(LoginAttachments(all, teams: targets.settings.teams).policies.map { ($0.key, $0) }) { first, _ in first }
  }()

  init(_ targets: PolicyTargets) { self.targets = targets }

  /// - Parameter objects: must include all objects whose kind is in `kinds`.
  public convenience init(_ objects: [StoredObject], settings: ReferenceRules.Settings) {
    self.init(PolicyTargets(Dictionary(objects.map { ($0.key, $0) }) { $1 }, settings))
  }

  convenience init(_ index: ConfigurationIndex, settings: ReferenceRules.Settings) {
    self.init(PolicyTargets(index.objects, settings))
  }

  /// The coverage gaps of all access controls, in key order.
  public var all: [GuardGap] { Self.guardKinds.flatMap(targets.all).sorted { $0.key < $1.key }.flatMap { gaps(of: $0.object) } }

  /// The gaps of one access control: targets that match nothing, routes that bypass it, and traffic that it cannot check.
  public func gaps(of object: MeshObject) -> [GuardGap] {
    let reach = PolicyReach(targets, object.key)
    switch object.spec {
    case .securityPolicy(let policy):
      guard targets.isWhole else { return [] }
      let own: [GuardGap] = (logins[object.key]?.gaps ?? []).filter { $0.effect != .open || !object.isEnforcedElsewhere }
      let keys: [ObjectKey] = policy.targets.map { ObjectKey(kind: $0.kind, namespace: object.key.namespace, name: $0.name) }
      let hidden: [GuardGap] = zip(keys, policy.targets).compactMap { key, target in
        guard policy.hasMethod else { return nil }
        return shadowed.gap(of: object.key, on: key, rule: target.section, guarded: Set(keys), code: Finding.Code.login)
      }
      return own + reach.gaps(of: policy) + hidden
    case .httpRoute(let route): return gaps(ofRoute: object.key, route.common, route.rules)
    case .grpcRoute(let route): return gaps(ofRoute: object.key, route.common, route.rules)
    default:
      let unattached: [GuardGap] = reach.gaps(of: object)
      guard targets.isWhole, let target = object.guardTarget else { return unattached }
      let unjudged = UnjudgedProtocols(object, targets)
      let misnumbered = ServicePortValues(object)
      guard unjudged != nil || !misnumbered.isEmpty || object.deniesRemoteAddresses else { return unattached }
      let selected: [GuardedPort] = ports.selected(by: target, in: object.key.namespace)
      return unattached + (unjudged?.gaps(at: selected) ?? []) + misnumbered.gaps(at: selected)
        + remoteGaps(of: object, at: selected)
    }
  }

  private func gaps(ofRoute key: ObjectKey, _ common: GatewayAPI.RouteParents, _ rules: [GatewayAPI.HTTPRule]) -> [GuardGap] {
    guard targets.isWhole, let guarded = rules.first(where: \.asksAuthorizer) else { return [] }
    let code: String = Code.noMatchingWorkloads
    return PolicyReach(targets, key).gaps(ofRoute: common)
      + [shadowed.gap(of: key, on: key, rule: guarded.name, guarded: [], code: code)].compactMap(\.self)
  }

  private func remoteGaps(of object: MeshObject, at ports: [GuardedPort]) -> [GuardGap] {
    guard object.deniesRemoteAddresses, !ports.isEmpty, !ports.contains(where: \.isOfGateway) else { return [] }
    return [
      GuardGap(
        .remark, of: object.key, code: Finding.Code.neverMatches, at: .spec / "rules",
        "at a workload, remoteIpBlocks sees the gateway that calls, and not that gateway's client",
        hint: "select the gateway, or match request.headers[x-envoy-external-address]")
    ]
  }

  // MARK: Changes

  /// Returns the coverage gaps of stored access controls after other objects change. A team sees only its own.
  static func gaps(ofGuardsBeside changed: [ObjectKey], in index: ConfigurationIndex, _ settings: ReferenceRules.Settings)
    -> [GuardGap]
  {
    let kinds = Set(changed.map(\.kind)).subtracting([.secret])
    let mayChangePorts: Bool = !kinds.isDisjoint(with: portKinds)
    let guards = index.logins(dependingOn: kinds) + (mayChangePorts ? Array(index.dependentGuards) : [])
    let changedKeys = Set(changed)
    let namespaces = Set(changed.map(\.namespace))
    let isOfTeam: Bool = !namespaces.isDisjoint(with: settings.teams)
    let concerned = guards.filter { !changedKeys.contains($0) && (!isOfTeam || namespaces.contains($0.namespace)) }
    let coverage = GuardCoverage(index, settings: settings)
    return concerned.sorted().compactMap { index[$0]?.object }.flatMap { coverage.gaps(of: $0) }.filter { $0.effect != .remark }
  }

  /// Returns findings for the coverage gaps in `later` that the current configuration does not have.
  ///
  /// - Parameter mayRefuse: whether it is an error to open an access control that has let nothing pass unchecked so far.
  func findings(ofNew later: [GuardGap], mayRefuse: (ObjectKey) -> Bool) -> [Finding] {
    let known: Set<GuardGap> = Set(Set(later.map(\.key)).compactMap { targets[$0] }.flatMap { gaps(of: $0) })
    let open: Set<ObjectKey> = Set(known.filter(\.finding.sparesStored).map(\.key))
    return later.filter { !known.contains($0) }.map { gap in
      var finding: Finding = gap.finding
      if finding.sparesStored, !open.contains(gap.key), mayRefuse(gap.key) { finding.severity = .error }
      return finding
    }
  }
}

extension MeshObject {
  /// The target of an access control that selects workloads, or nil for other objects.
  var guardTarget: PolicyTarget? { key.kind == .telemetry ? nil : policyTarget }

  package var policyTarget: PolicyTarget? {
    switch spec {
    case .telemetry(let telemetry): telemetry.target
    case .authorizationPolicy(let policy): policy.target
    case .requestAuthentication(let policy): policy.target
    case .peerAuthentication(let policy): policy.target
    case .proxyExtension(let plugin): plugin.target
    case .envoyFilter(let filter): filter.target
    default: nil
    }
  }

  /// Whether this is an access control, other than a login, whose coverage can be reduced by a change to another object.
  var isDependentGuard: Bool {
    switch spec {
    case .proxyExtension, .envoyFilter, .requestAuthentication: true
    case .authorizationPolicy(let policy): policy.action == .custom || !policy.target.references.isEmpty
    default: false
    }
  }

  fileprivate var deniesRemoteAddresses: Bool {
    guard case .authorizationPolicy(let policy) = spec, policy.action == .deny else { return false }
    return policy.rules.flatMap(\.from).contains { !$0.remoteIPBlocks.any.isEmpty }
  }

  var isEnforcedElsewhere: Bool { meta.annotations[UnenforcedGuard.waiver] == "true" }
}
