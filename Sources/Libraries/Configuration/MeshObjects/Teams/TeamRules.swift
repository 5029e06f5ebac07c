import Primitives
import SnapshotModel

/// Names the parts of a team's objects that would reach beyond its namespace: by an error, or by a warning where the object still
/// does its job for the team's own workloads.
public struct TeamRules {
  typealias Problem = References.Problem

  let teamScope: TeamScope
  let index: ConfigurationIndex
  let settings: ReferenceRules.Settings
  private let mesh: MeshConfiguration?

  var namespace: String { teamScope.namespace }

  private init?(_ namespace: String, _ index: ConfigurationIndex, _ settings: ReferenceRules.Settings) {
    guard let teamScope = TeamScope(namespace, among: settings.teams, domain: settings.domain) else { return nil }
    self.teamScope = teamScope
    self.index = index
    self.settings = settings
    mesh = index.mesh
  }

  /// Reports the objects whose effect is restricted because they are in a team's namespace.
  public static func findings(in objects: [MeshObject], settings: ReferenceRules.Settings) -> [Finding] {
    let index = ConfigurationIndex(objects.map { StoredObject($0, created: 0) }, domain: settings.domain)
    return findings(of: objects, replacing: [], in: index, settings) { _ in nil }
  }

  /// Checks the teams' objects in a change, and the quotas of their namespaces.
  ///
  /// - Parameters:
  ///   - old: the versions of the objects before the change.
  ///   - index: the configuration with the change already applied.
  static func findings(
    of objects: [MeshObject], replacing old: [StoredObject], in index: ConfigurationIndex, _ settings: ReferenceRules.Settings,
    place: (ObjectKey) -> ChangeSet.Place?
  ) -> [Finding] {
    guard !settings.teams.isEmpty else { return [] }
    var found: [Finding] = []
    for (namespace, teamObjects) in Dictionary(grouping: objects, by: \.key.namespace).sorted(by: { $0.key < $1.key }) {
      guard let rules = TeamRules(namespace, index, settings) else { continue }
      for (position, object) in teamObjects.enumerated() {
        let place = place(object.key)
        var problems: [Problem] = rules.problems(of: object)
        // The quota belongs to the whole namespace, so report it only once, at the first object.
        if position == 0 { problems += rules.excess(after: teamObjects, replacing: old) }
        found += problems.map { problem in
          Finding(
            severity: problem.severity, code: problem.code, source: place?.source ?? "",
            position: place?.document.position(of: problem.path), object: object.key.description, path: problem.path,
            reason: problem.reason, hint: problem.hint)
        }
      }
    }
    return found
  }

  private func excess(after changed: [MeshObject], replacing old: [StoredObject]) -> [Problem] {
    let quota = TeamQuota(of: index[ObjectKey(kind: .namespace, namespace: "", name: namespace)]?.object)
    let all = index.all(in: namespace)
    let keys = Set(changed.map(\.key))
    let hint = TeamQuota.hint(for: namespace)
    let before = all.filter { !keys.contains($0.key) } + old.filter { $0.key.namespace == namespace }
    return quota.excess(of: all, before: before, in: index.budget).map { share, isLent in
      guard isLent else { return refusal(.root, "have more than \(share)", hint: hint) }
      return Problem(
        severity: .warning, code: Finding.Code.beyondTeam, path: .root,
        reason: "\(namespace) is a team's namespace, which has more than \(share) only while nobody else needs the room",
        hint: hint)
    }
  }

  private func problems(of object: MeshObject) -> [Problem] {
    switch object.key.kind.traits.team {
    case .free, .clusterWide: return []
    case .refused(let act, let hint): return [refusal(.root, act, hint: hint)]
    case .confined: break
    }
    switch object.spec {
    case .virtualService(let rules): return problems(of: rules, object)
    case .destinationRule(let rule):
      guard rule.namesCredentials, rule.workloadSelector == nil, teamScope.owns(rule.host),
        isExported(rule.exportTo, mesh?.destinationRuleExportTo)
      else { return [] }
      return [refusal(.spec / "exportTo", "choose the credentials of other namespaces' gateways", hint: Self.keepHome)]
    case .serviceEntry(let entry): return problems(of: entry)
    case .certificate(let certificate):
      guard certificate.issuer.isOfCluster else { return [] }
      // This is not an error, because earlier releases accepted such objects.
      let reason = "\(namespace) is a team's namespace, for which a ClusterIssuer orders nothing"
      return [
        Problem(
          severity: .warning, code: Finding.Code.beyondTeam, path: .spec / "issuerRef", reason: reason, hint: "write an Issuer")
      ]
    case .service(let service): return problems(of: service, object)
    case .workloadEntry(let entry):
      return exportedServices.filter { $0.spec.selects(entry) }.prefix(1).map { writtenEndpoints(behind: $0.name) }
    case .endpoints(let written):
      let service = written.serviceName.flatMap { index[ObjectKey(kind: .service, namespace: namespace, name: $0)]?.object }
      let isHarmless = written.groups.allSatisfy(\.addresses.isEmpty) || service.map(isExported) == false
      return isHarmless ? [] : [writtenEndpoints(behind: written.serviceName ?? "")]
    case .sidecar(let sidecar):
      guard sidecar != sidecar.withoutHostPorts else { return [] }
      return [
        refusal(
          .spec, "open ports of a host, or lead to other ports there",
          hint: "leave out bind, captureMode NONE, an ingress with tls, and a defaultEndpoint of another port")
      ]
    case .gateway(let gateway): return problems(of: gateway)
    case .kubernetesGateway(let gateway): return object.isWaypoint ? [] : problems(of: gateway, object.key)
    case .listenerSet(let set): return problems(of: set)
    case .httpRoute, .grpcRoute, .connectionRoute:
      return GatewayAPI.Topology.route(StoredObject(object, created: 0)).map { problems(of: $0) } ?? []
    case .ingress(let ingress):
      guard ingress.className != nil else { return [] }
      let hint = "write a VirtualService or an HTTPRoute for a host that a Gateway gives this namespace"
      return [refusal(.spec, "take hosts of the shared gateway by an Ingress", hint: hint)]
    case .authorizationPolicy(let policy): return problems(of: policy.target)
    case .requestAuthentication(let policy): return problems(of: policy.target)
    case .peerAuthentication(let policy): return problems(of: policy.target)
    case .envoyFilter(let filter): return problems(of: filter.target, at: .spec / "workloadSelector")
    case .proxyExtension(let plugin): return problems(of: plugin.target)
    case .proxyConfig(let config): return problems(of: config.target)
    case .telemetry(let policy): return problems(of: policy.target)
    case .backendTrafficPolicy(let policy):
      guard policy.overrides?.contains(where: \.rule.namesHost) == true else { return [] }
      return [refusal(.spec / "responseOverride", "show the pages of another host under its own", hint: "leave out hostname")]
    case .workloadGroup, .securityPolicy, .canary, .gatewayClass, .referenceGrant, .backendTLSPolicy, .ipAddressPool,
      .l2Advertisement, .serviceExport, .serviceAccount, .namespace, .secret, .configMap, .issuer, .ingressClass:
      return []
    }
  }

  /// A team's VirtualService must not capture other namespaces' calls to foreign hosts, lead them or a shared gateway out of
  /// the namespace, or take a host at a shared gateway that was not granted to the team.
  private func problems(of rules: VirtualService, _ object: MeshObject) -> [Problem] {
    let gateways = GatewayName.resolve(rules.gateways, namespace: namespace)
    let sharedGateways = gateways.filter { $0 != GatewayName.mesh && !$0.hasPrefix("\(namespace)/") }
    let isForMesh = gateways.contains(GatewayName.mesh)
    let isForOthers = isForMesh && isExported(rules.exportTo, mesh?.virtualServiceExportTo)
    let foreign = TenantRules(index, settings: settings).foreignHosts(of: object, in: index)
    // With `tenantIsolation`, `References` has already reported these hosts.
    var found = (settings.isolatesTenants ? [] : foreign).map {
      refusal($0.path, "direct others' calls to \($0.host), a host of namespace \($0.owner)", hint: Self.keepHome)
    }
    if isForOthers, foreign.isEmpty, !teamScope.takesOnlyOwnCalls(rules) {
      found.append(narrowed(.spec / "hosts", "rules for hosts other than its services"))
    }
    if let host = teamScope.foreignDestination(of: rules) {
      if !sharedGateways.isEmpty {
        found.append(refusal(.spec, "lead a shared gateway to \(host)", hint: "route to services of \(namespace)"))
      } else if isForOthers, teamScope.takesOnlyOwnCalls(rules) {
        found.append(refusal(.spec, "lead the callers of other namespaces to \(host)", hint: Self.keepHome))
      }
    }
    return found + sharedGateways.flatMap { ungranted(rules.hosts.filter { !isForMesh || !teamScope.owns($0) }, at: $0) }
  }

  private func problems(of entry: ServiceEntry) -> [Problem] {
    let found = entry.hosts.indices.filter { teamScope.trespasses(entry.hosts[$0]) }.map {
      refusal((.spec / "hosts")[$0], "define \(entry.hosts[$0]), a name of another namespace", hint: "use another host")
    }
    return found
      + (isExported(entry.exportTo, mesh?.serviceExportTo) ? [narrowed(.spec / "exportTo", "ServiceEntries")] : [])
  }

  private func problems(of service: KubernetesService, _ object: MeshObject) -> [Problem] {
    var found: [Problem] = []
    if !service.clusterIPs.isEmpty {
      found.append(refusal(.spec / "clusterIP", "choose addresses", hint: "leave it out, and the mesh allocates one"))
    }
    guard asksForExport(object) else { return found }
    if teamScope.keepsPrivate(service) {
      return found + [narrowed(.spec, "headless Services and aliases", hint: Self.annotate)]
    }
    let hasWrittenEndpoints = index.all(in: namespace).contains { stored in
      if case .workloadEntry(let entry) = stored.object.spec { return service.selects(entry) }
      guard case .endpoints(let written) = stored.object.spec else { return false }
      return written.serviceName == object.key.name && !written.groups.isEmpty
    }
    if hasWrittenEndpoints { found.append(writtenEndpoints(behind: object.key.name)) }
    return found
  }

  // MARK: Endpoints

  private var exportedServices: [(name: String, spec: KubernetesService)] {
    index.all(in: namespace).compactMap { stored in
      guard case .service(let service) = stored.object.spec, isExported(stored.object) else { return nil }
      return (stored.key.name, service)
    }
  }

  private func writtenEndpoints(behind service: String) -> Problem {
    refusal(.root, "lead the callers of other namespaces to written addresses", hint: "for \(service), \(Self.annotate)")
  }

  // MARK: Visibility and words

  private static let keepHome = "keep it to this namespace's clients: exportTo: ['.']"
  private static let annotate = "keep the Service to this namespace's clients by the annotation \(Visibility.annotation): '.'"

  private func isExported(_ exportTo: [String], _ byDefault: [String]?) -> Bool {
    !Visibility.resolve(exportTo, own: namespace, byDefault: byDefault ?? []).isSubset(of: [namespace])
  }

  private func isExported(_ object: MeshObject) -> Bool {
    guard case .service(let service) = object.spec else { return false }
    return asksForExport(object) && !teamScope.keepsPrivate(service)
  }

  private func asksForExport(_ service: MeshObject) -> Bool {
    isExported(Visibility.written(in: service.meta.annotations), mesh?.serviceExportTo)
  }

  func refusal(_ path: FieldPath, _ act: String, hint: String) -> Problem {
    Problem(
      severity: .error, code: Finding.Code.beyondTeam, path: path,
      reason: "\(namespace) is a team's namespace, which may not \(act)", hint: hint)
  }

  func narrowed(_ path: FieldPath, _ subject: String, hint: String? = TeamRules.keepHome) -> Problem {
    Problem(
      severity: .warning, code: Finding.Code.beyondTeam, path: path,
      reason: "\(namespace) is a team's namespace, whose \(subject) hold only for its own workloads", hint: hint)
  }
}

extension KubernetesService {
  fileprivate func selects(_ entry: WorkloadEntry) -> Bool { !selector.isEmpty && Labels.match(selector, entry.labels) }
}
