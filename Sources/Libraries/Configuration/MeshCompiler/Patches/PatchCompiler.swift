import MeshObjects
import Primitives
import SnapshotModel

/// Gives each workload the patches of its HTTP filters and routes, with the names in them resolved.
struct PatchCompiler {
  let index: PatchIndex
  /// The configurations of global rate limits for namespaces that are not teams, by domain. The oldest ConfigMap outside the
  /// teams that defines a domain wins.
  private var domainsOutsideTeams: [String: RateLimitDomain] = [:]
  /// The configurations that a team may use, by namespace and domain: those of its own namespace, and those of the root
  /// namespace.
  private var domainsByNamespace: [String: [String: RateLimitDomain]] = [:]
  private(set) var findings: [Finding] = []

  init() { index = PatchIndex() }

  /// - Parameter objects: EnvoyFilters and ConfigMaps, oldest first.
  init(_ objects: [StoredObject], selection: PolicySelection) {
    index = PatchIndex(objects, selection: selection)
    for stored in objects {
      guard case .configMap(let map) = stored.object.spec else { continue }
      let namespace = stored.key.namespace
      let isOfTeam = selection.teams.contains(namespace)
      let isUsableByTeams: Bool = isOfTeam || namespace == selection.rootNamespace
      for domain in RateLimitConfiguration.domains(in: map) {
        if !isOfTeam, domainsOutsideTeams[domain.name] == nil { domainsOutsideTeams[domain.name] = domain }
        if isUsableByTeams, domainsByNamespace[namespace]?[domain.name] == nil {
          domainsByNamespace[namespace, default: [:]][domain.name] = domain
        }
      }
    }
    findings = changesOfRootFilters()
  }

  private func limits(of name: String, for namespace: String) -> RateLimitDomain? {
    guard index.selection.teams.contains(namespace) else { return domainsOutsideTeams[name] }
    var found = domainsByNamespace[namespace]?[name] ?? domainsByNamespace[index.selection.rootNamespace]?[name]
    // Rate limit budgets are keyed by domain name, so prefix it to stop a team from using up others' budgets.
    found?.name = "\(namespace)/\(name)"
    return found
  }

  /// Reports patches that try to change filters inserted by the root namespace. `PatchedRoute` ignores those changes.
  private func changesOfRootFilters() -> [Finding] {
    let root = index.selection.rootNamespace
    let inserting = index.entries.filter { $0.namespace == root && $0.patch.placement != nil }.map(\.patch)
    let insertedNames = Set(inserting.map(\.name))
    let runningNames = Set(inserting.filter { !$0.isDisabled && $0.effects[UnconfiguredFilter.self] == nil }.map(\.name))
    return index.entries.filter { $0.namespace != root && index.selection.isolates($0.namespace) }.compactMap { entry in
      // A patch changes a filter by removing or replacing it, or by overriding the settings of one that runs.
      let overriddenNames = entry.patch.effects.all.compactMap { ($0 as? FilterOverride)?.filter }
      var changed = overriddenNames.first(where: runningNames.contains)
      if [.remove, .replace].contains(entry.patch.operation), let name = entry.patch.subFilter, insertedNames.contains(name) {
        changed = name
      }
      return changed.map {
        entry.notEnforced(
          "for the filter '\($0.prefix(120))' of \(root): teams, and all other namespaces with tenantIsolation, do not change it",
          hint: "write the patch in \(root)")
      }
    }
  }

  /// Gives each workload its patches, and puts the routes that they insert into the tables of gateways.
  func apply(
    to workloads: inout [LocalWorkload], _ gateways: inout [GatewayListener], _ clients: [LocalClient], _ objects: ConfigStore,
    _ pool: inout ClusterPool
  ) {
    if index.entries.isEmpty { return }
    for local in workloads.indices {
      let record = pool.workloads.entries[workloads[local].workload].record
      workloads[local].patches = patches(of: record, gateways.filter { $0.localWorkload == local }, objects, pool.catalog)
      guard record.isGateway, let patches = workloads[local].patches, !patches.insertedRoutes.isEmpty,
        let client = clients.first(where: { $0.key == record.key })?.scope
      else { continue }
      let inserter = RouteInserter(patches, index, client: client, &pool)
      for listener in gateways.indices where gateways[listener].localWorkload == local {
        inserter.insert(into: &gateways[listener])
      }
    }
  }

  /// Returns the filter and route patches that select a workload, each with the part of the traffic that it covers. Nil if none
  /// has any effect.
  func patches(
    of record: WorkloadRecord, _ listeners: [GatewayListener], _ objects: ConfigStore, _ catalog: ServiceCatalog
  ) -> WorkloadPatches? {
    let reach = WorkloadReach(of: record, listeners, objects, catalog, index.selection)
    let root = index.selection.rootNamespace
    let selected = index.entries.compactMap { entry -> (entry: PatchIndex.Entry, scope: PatchScope)? in
      let matchesProxy: Bool = entry.patch.proxy?.holds(for: record) ?? true
      guard matchesProxy, let traffic = reach.traffic(of: entry.target, of: entry.key) else { return nil }
      var scope = PatchScope(entry.patch.match)
      scope.gateways = traffic.gateways
      scope.exemptServices = traffic.exemptServices
      if index.selection.isolates(entry.namespace), entry.namespace != root { scope.sparedNamespace = root }
      return (entry, scope)
    }
    let gateways = record.isGateway ? Set(listeners.flatMap(\.gateways)) : nil
    let definitions = PatchDefinitions(selected.map { $0.placed(in: $1) }, rootNamespace: root, gateways: gateways)
    let contexts: [PatchMatch.Context] = record.isGateway ? [.gateway] : [.inbound, .outbound]
    var patches = WorkloadPatches()
    for (entry, scope) in selected where contexts.contains(where: scope.match.holds(in:)) {
      let patch = entry.patch
      if let placement = patch.placement {
        var filter = FilterPatch(
          id: entry.name, name: patch.name, placement, in: scope, effects(of: entry, in: scope, definitions))
        filter.isDisabled = patch.isDisabled
        patches.filters.append(filter)
      } else if let level = patch.level, !patch.effects.isEmpty {
        patches.routes.append(RoutePatch(id: entry.name, level, in: scope, patch.effects))
      }
    }
    guard !patches.routes.isEmpty || patches.filters.contains(where: { !$0.effects.isEmpty }) else { return nil }
    patches.servicePorts = Self.servicePorts(of: record, catalog)
    return patches
  }

  private func effects(of entry: PatchIndex.Entry, in scope: PatchScope, _ definitions: PatchDefinitions) -> PatchEffects {
    let effects = definitions.effects(of: entry.placed(in: scope))
    if var policy = effects[RateLimitPolicy.self] {
      policy.limits = limits(of: policy.filter.domain, for: entry.namespace)
      return PatchEffects([policy])
    }
    return effects
  }

  /// Maps each port on which the workload listens to the service ports that lead there.
  private static func servicePorts(of record: WorkloadRecord, _ catalog: ServiceCatalog) -> [UInt16: [UInt16]] {
    var found: [UInt16: Set<UInt16>] = [:]
    for entry in catalog.services(of: record).map({ catalog.entries[$0] }) {
      for (position, port) in entry.service.ports.enumerated() {
        if record.isGateway {
          found[record.gatewayPort(for: entry, port: position), default: []].insert(port.number)
        } else if let own = EndpointCompiler.target(of: entry, port: position, in: record) {
          found[record.ports[own].port, default: []].insert(port.number)
        }
      }
    }
    for port in record.ports where record.isGateway {
      if let number = port.servicePort { found[port.port, default: []].insert(number) }
    }
    return found.mapValues { $0.sorted() }
  }
}

/// Determines which part of a workload's traffic a policy's selector or target references cover.
struct WorkloadReach {
  private let record: WorkloadRecord
  private let passed: PassedGateways
  private let services: [(index: Int, names: [ObjectKey])]
  private let selection: PolicySelection

  init(
    of record: WorkloadRecord, _ listeners: [GatewayListener], _ objects: ConfigStore, _ catalog: ServiceCatalog,
    _ selection: PolicySelection
  ) {
    self.record = record
    passed = PassedGateways(at: listeners)
    self.selection = selection
    services = catalog.services(of: record).map {
      ($0, TargetedServices.names(of: catalog.entries[$0], withWaypointIn: objects))
    }
  }

  /// Returns the part of the workload's traffic that a target covers, or nil if it misses the workload entirely.
  ///
  /// - Returns: `gateways`, the Gateways whose traffic is covered, or nil if the target selects the workload as a whole; and
  ///   `exemptServices`, the workload's services whose calls are not covered, or nil if the target names none of its services.
  func traffic(of target: PolicyTarget, of key: ObjectKey, actsOnConnections: Bool = false)
    -> (gateways: Set<String>?, exemptServices: Set<Int>?)?
  {
    let namespace: String = key.namespace
    let coversAllTraffic: Bool = selection.selects(target, of: key, record)
    if coversAllTraffic { return (gateways: nil, exemptServices: []) }
    if target.references.isEmpty, !record.isGateway { return nil }
    let gateways = passed.named(by: target, of: namespace, record, selection, actsOnConnections: actsOnConnections)
    let exempt = services.filter { !selection.concerns(target, of: namespace, callsTo: $0.names) }
    let coversAnyService: Bool = exempt.count < services.count
    guard coversAnyService || !gateways.isEmpty else { return nil }
    return (gateways: gateways, exemptServices: coversAnyService ? Set(exempt.map(\.index)) : nil)
  }
}
