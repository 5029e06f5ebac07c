import MeshObjects
import Primitives
import SnapshotModel

/// Compiles the mesh's security policies into access rules for this node's workloads, gateways and egress traffic.
///
/// The result for each enforcement point (`Place`) is cached until a policy that applies to that point changes. A registry
/// change therefore recompiles no policy. A changed policy is compiled once, and merged again with the other policies at the
/// enforcement points that it applies to.
struct AccessCompiler: Sendable {
  /// An enforcement point that a call passes: a workload, a gateway or the mesh's egress.
  fileprivate struct Place: Equatable {
    struct Workload: Equatable {
      var namespace: String
      var labels: [String: String]
      /// Whether policies of other namespaces can be guests here.
      var isShared: Bool
    }
    /// The workload that enforces the policies, or nil for egress traffic.
    var workload: Workload?
    /// The Gateway that the call passes, if the workload is a gateway.
    var gateway: PolicySelection.PassedGateway?
    /// The namespace of the Gateway that the call passes, of either API.
    var owner: String?
    /// The destination services, each as the keys by which policies can target it. There are several if the call is ambiguous.
    var services: [[ObjectKey]] = []
  }

  /// The compiled policies of one enforcement point.
  private struct Known {
    let place: Place
    let access: AccessPolicies
    let versions: Versions
  }

  /// The versions of the AuthorizationPolicies that apply to the workload and to each service.
  private typealias Versions = [[UInt64]]

  /// The `Place.services` of a call to a service that no policy targets by name. Policies for all waypoints still apply to it.
  private static let untargetedService: [[ObjectKey]] = [[]]

  private let selection: PolicySelection
  private let compiler: AuthorizationCompiler
  private var policies = SecurityPolicies()
  private var targeted = TargetedServices()
  /// Cached results, in the order of the previous compilation's lookups.
  private var known: [Known] = []
  /// Compiled policies, shared by enforcement points with the same AuthorizationPolicies.
  private var shared: [Versions: AccessPolicies] = [:]
  /// The JWT rules for all workloads in the mesh.
  private(set) var tokenRules: [TokenRule] = []

  init(settings: MeshSettings) {
    selection = PolicySelection(settings)
    compiler = AuthorizationCompiler(
      authorizers: settings.authorizers,
      trustDomains: TrustDomainNames(own: settings.trustDomain, aliases: settings.snapshot.workloadTLS.aliases.sorted()))
  }

  // MARK: Changes

  /// Updates the compiler for changed configuration objects.
  mutating func update(_ changed: Set<ObjectKey>, _ objects: ConfigStore) {
    if changed.isEmpty { return }
    // The old and new versions of the changed policies.
    var concerned: [SecurityPolicy] = []
    for key in changed {
      let new = objects[key].flatMap { SecurityPolicy($0, compiler, isOfTeam: selection.teams.contains(key.namespace)) }
      let old = policies.put(new, at: key)
      concerned += [old, new].compactMap { $0 }
    }
    known = known.filter { cached in !concerned.contains { affects($0, cached.place) } }
    let used = Set(known.map(\.versions))
    shared = shared.filter { used.contains($0.key) }
    if concerned.contains(where: { !$0.tokens.isEmpty }) {
      tokenRules = policies.all.filter { !$0.tokens.isEmpty }.sorted(by: SecurityPolicy.isOlder).flatMap(\.tokens)
    }
  }

  /// Updates the compiler with the current service catalogue.
  mutating func use(_ catalog: ServiceCatalog, _ objects: ConfigStore) {
    targeted = TargetedServices(policies.all, catalog, objects)
  }

  /// Updates the compiler incrementally when only the services at the given indices have changed.
  mutating func use(_ catalog: ServiceCatalog, _ objects: ConfigStore, changedAt indices: Set<Int>) {
    targeted.update(indices, catalog, objects)
  }

  // MARK: Snapshots

  /// Assigns policies to workloads and gateways, and returns the egress policies by service.
  mutating func apply(
    to workloads: inout [LocalWorkload], _ gateways: inout [GatewayListener], _ store: WorkloadStore, _ catalog: ServiceCatalog
  ) -> [Int: AccessPolicies] {
    defer { closePrivatePorts(of: &workloads, store) }
    if policies.isEmpty { return [:] }
    var lookups: [Known] = []
    for index in workloads.indices {
      let record = store.entries[workloads[index].workload].record
      workloads[index].access = access(at: selection.place(record, Self.untargetedService), &lookups)
      workloads[index].accessByService = accessByService(to: record, catalog, &lookups)
    }
    for index in gateways.indices where workloads.indices.contains(gateways[index].localWorkload) {
      apply(to: &gateways[index], of: store.entries[workloads[gateways[index].localWorkload].workload].record, &lookups)
    }
    var leaving: [Int: AccessPolicies] = [:]
    for (service, names) in targeted.names { leaving[service] = access(at: Place(services: [names]), &lookups) }
    let ofOtherServices = access(at: Place(services: Self.untargetedService), &lookups)
    if !ofOtherServices.isEmpty { leaving[AccessPolicies.otherServices] = ofOtherServices }
    known = lookups
    return leaving
  }

  private func closePrivatePorts(of workloads: inout [LocalWorkload], _ store: WorkloadStore) {
    let records = workloads.map { store.entries[$0.workload].record }
    for (index, record) in records.enumerated() {
      guard let ports = PrivatePorts(of: record, among: records, rootNamespace: selection.rootNamespace) else { continue }
      workloads[index].access = ports.closed(in: workloads[index].access)
      workloads[index].accessByService = workloads[index].accessByService.mapValues(ports.closed)
    }
  }

  /// Whether some namespace, or the mesh, has a policy that allows nothing.
  var hasDefaultDeny: Bool {
    policies.all.contains {
      $0.authorization.map { $0.spec.action == .allow && $0.spec.rules.isEmpty && !$0.spec.target.isChosen } == true
    }
  }

  /// Gives a listener its policies. If its Gateways have different ones, each keeps its own, and the listener itself gets those
  /// of the gateway workload, with the guests of a namespace that has the listener to itself.
  private mutating func apply(to listener: inout GatewayListener, of record: WorkloadRecord, _ lookups: inout [Known]) {
    var byGateway: [AccessPolicies] = []
    for gateway in listener.passedGateways { byGateway.append(access(at: selection.place(record, passing: gateway), &lookups)) }
    var byNamespace: [String: AccessPolicies] = [:]
    for namespace in listener.gateways.dropFirst(listener.classes.count).map(GatewayListener.namespace) {
      let found: AccessPolicies = byNamespace[namespace] ?? access(at: place(record, withGuestsOf: namespace), &lookups)
      byNamespace[namespace] = found
      byGateway.append(found)
    }
    let isAlike = byGateway.allSatisfy { $0 == byGateway.first }
    if isAlike, let common = byGateway.first {
      listener.access = common
    } else if listener.spansNamespaces {
      listener.access = access(at: selection.place(record), &lookups)
    } else {
      let namespace: String = GatewayListener.namespace(of: listener.gateways.first ?? "")
      listener.access = access(at: place(record, withGuestsOf: namespace), &lookups)
    }
    let hasIstioGuests: Bool = byNamespace.values.contains { [access = listener.access] in $0 != access }
    listener.accessByGateway = isAlike ? [] : hasIstioGuests ? byGateway : Array(byGateway.prefix(listener.classes.count))
    if !isAlike { Self.markSharedHosts(of: &listener) }
    // Clients outside the mesh have no mesh certificate, so do not require mutual TLS.
    listener.access.mutualTLS = MutualTLSRequirement()
    for index in listener.accessByGateway.indices { listener.accessByGateway[index].mutualTLS = MutualTLSRequirement() }
  }

  /// Most namespaces have no policy, and share one place.
  private func place(_ record: WorkloadRecord, withGuestsOf namespace: String) -> Place {
    var place: Place = selection.place(record)
    if selection.isShared(record), !policies.of([namespace]).isEmpty { place.owner = namespace }
    return place
  }

  /// Marks hosts routed by Gateways with different policies, so that a path variant cannot bypass a policy.
  private static func markSharedHosts(of listener: inout GatewayListener) {
    for (index, owners) in listener.owners.enumerated() where Set(owners).count > 1 {
      var host = listener.table.ports[0].virtualHosts[index]
      host.content = Lazy { [host] in HostRoutes(host.routes, isGuarded: true) }
      listener.table.ports[0].virtualHosts.replace(at: index, with: host)
    }
    guard listener.accessByGateway.count > listener.classes.count else { return }
    for (index, host) in listener.table.ports[0].virtualHosts.enumerated() where index >= listener.owners.count {
      var marked = host
      marked.content = Lazy {
        Set(host.routes.map(\.istioGateway)).count > 1 ? HostRoutes(host.routes, isGuarded: true) : host.compiled
      }
      listener.table.ports[0].virtualHosts.replace(at: index, with: marked)
    }
  }

  /// Returns a workload's policies by the service that is called, or nothing if no policy targets any of its services. A call
  /// that names none of them (`otherServices`) must pass the policies of all.
  private mutating func accessByService(
    to record: WorkloadRecord, _ catalog: ServiceCatalog, _ lookups: inout [Known]
  ) -> [Int: AccessPolicies] {
    if targeted.names.isEmpty { return [:] }
    let services = catalog.services(of: record)
    let written = catalog.writtenFronts(of: record, selectedBy: services).filter { !services.contains($0.service) }
    func targets(with others: [Int]) -> [[ObjectKey]] {
      (others.isEmpty ? services : services + catalog.sorted(Set(others).subtracting(services))).compactMap {
        targeted.names[$0]
      }
    }
    let names = targets(with: written.map(\.service))
    if names.isEmpty { return [:] }
    var result = [AccessPolicies.otherServices: access(at: selection.place(record, names), &lookups)]
    for service in services { result[service] = access(at: selection.place(record, [targeted.names[service] ?? []]), &lookups) }
    // An endpoint declared in configuration must not bypass the policies of the services that its workload belongs to.
    for front in written where result[front.service] == nil {
      let passed = [front.service] + written.filter { $0.service == front.service }.compactMap(\.through)
      result[front.service] = access(at: selection.place(record, targets(with: passed)), &lookups)
    }
    return result
  }

  /// Returns the access policies for calls to a workload, on whichever node it runs.
  ///
  /// - Parameter service: the called service, as an index into the catalog's entries. If it is nil or not a service of this workload,
  ///   the policies of all the workload's services apply.
  func policies(of record: WorkloadRecord, as service: Int?, in catalog: ServiceCatalog) -> AccessPolicies {
    var copy = self
    var lookups: [Known] = []
    let byService = copy.accessByService(to: record, catalog, &lookups)
    return service.flatMap { byService[$0] } ?? byService[AccessPolicies.otherServices]
      ?? copy.access(at: selection.place(record, Self.untargetedService), &lookups)
  }

  /// Returns the access policies for calls through a gateway's listener.
  func policies(of record: WorkloadRecord, passing gateway: PolicySelection.PassedGateway) -> AccessPolicies {
    policies(atGateway: selection.place(record, passing: gateway))
  }

  func policies(of record: WorkloadRecord, withGuestsOf namespace: String) -> AccessPolicies {
    policies(atGateway: place(record, withGuestsOf: namespace))
  }

  private func policies(atGateway place: Place) -> AccessPolicies {
    var copy = self
    var lookups: [Known] = []
    var access = copy.access(at: place, &lookups)
    access.mutualTLS = MutualTLSRequirement()
    return access
  }

  // MARK: Places

  /// Returns the policies at an enforcement point, from the cache if possible.
  ///
  /// - Parameter lookups: this compilation's lookups so far, to which this one is appended.
  private mutating func access(at place: Place, _ lookups: inout [Known]) -> AccessPolicies {
    // Fast path: lookups nearly always come in the same order as last time.
    let isNext = lookups.count < known.count && known[lookups.count].place == place
    let earlier = isNext ? known[lookups.count] : known.first { $0.place == place } ?? lookups.first { $0.place == place }
    let found = if let earlier { earlier } else { make(place) }
    lookups.append(found)
    return found.access
  }

  /// Compiles the policies of an enforcement point: those of its workload or Gateway, and a separate set for each service.
  private mutating func make(_ place: Place) -> Known {
    let all = policies.of(namespaces(of: place))
    var own = all.filter { applies($0, to: place) }
    var ofServices = place.services.map { names in all.filter { concerns($0, names) } }.filter { !$0.isEmpty }
    let guestNamespaces = Set([place.owner].compactMap(\.self) + selection.guardsOfAllHosts.map(\.namespace))
    var guests = place.workload?.isShared == true ? policies.of(guestNamespaces).filter { isGuest($0, at: place) } : []
    let isIsolated: Bool = place.owner.map(selection.isolates) ?? false
    // The tokens of an isolated tenant's issuer would pass the gateway's own policies.
    if isIsolated, own.contains(where: { !$0.tokens.isEmpty }) { guests.removeAll { !$0.tokens.isEmpty } }
    if !guests.isEmpty {
      // Another namespace must not widen this gateway's own ALLOW policies, so a call must pass both sets.
      if isIsolated || own.contains(where: \.allowsAtChosenPlaces) {
        ofServices.append(guests)
      } else {
        own = (own + guests).sorted(by: SecurityPolicy.isOlder)
      }
    }
    let versions = ([own] + ofServices).map { $0.filter { $0.authorization != nil }.map(\.source.version) }
    var access = shared[versions] ?? compile(own, ofServices)
    shared[versions] = access
    // The workload's policies and those of its services are enforced together.
    let applying = own + ofServices.joined().filter { policy in !own.contains { $0 === policy } }
    access.tokens = applying.flatMap(\.tokens)
    if let workload = place.workload {
      access.mutualTLS = MutualTLSCompiler(policies: own.compactMap(\.peers), rootNamespace: selection.rootNamespace)
        .demand(namespace: workload.namespace, labels: workload.labels)
    }
    return Known(place: place, access: access, versions: versions)
  }

  private func compile(_ own: [SecurityPolicy], _ ofServices: [[SecurityPolicy]]) -> AccessPolicies {
    let policies = own.compactMap(\.authorization)
    let services = ofServices.map { $0.compactMap(\.authorization) }
    var access = AccessPolicies()
    access.requests = compiler.compile(policies, atServices: services, for: .requests)
    access.connections = compiler.compile(policies, atServices: services, for: .connections)
    return access
  }

  /// The namespaces whose policies can apply at this enforcement point.
  private func namespaces(of place: Place) -> Set<String> {
    let named = [place.workload?.namespace, place.gateway?.key.namespace].compactMap { $0 }
    return Set(named + place.services.joined().map(\.namespace) + [selection.rootNamespace])
  }

  /// Whether the policy takes part in the rules of an enforcement point in any way.
  private func affects(_ policy: SecurityPolicy, _ place: Place) -> Bool {
    applies(policy, to: place) || isGuest(policy, at: place) || place.services.contains { concerns(policy, $0) }
  }

  private func applies(_ policy: SecurityPolicy, to place: Place) -> Bool {
    guard let workload = place.workload else { return false }
    return selection.applies(
      policy.target, of: policy.namespace, to: workload.labels, in: workload.namespace, passing: place.gateway)
  }

  /// Whether a policy of another namespace selects a node's gateway, and guards the calls of this place.
  private func isGuest(_ policy: SecurityPolicy, at place: Place) -> Bool {
    guard let workload = place.workload, workload.isShared,
      policy.namespace == place.owner || selection.guardsOfAllHosts.contains(policy.source.stored.key)
    else { return false }
    return selection.isGuest(policy.target, of: policy.namespace, at: workload.labels) && !applies(policy, to: place)
  }

  private func concerns(_ policy: SecurityPolicy, _ names: [ObjectKey]) -> Bool {
    selection.concerns(policy.target, of: policy.namespace, callsTo: names)
  }
}

extension PolicySelection {
  fileprivate func place(_ record: WorkloadRecord, _ services: [[ObjectKey]] = [], passing gateway: PassedGateway? = nil)
    -> AccessCompiler.Place
  {
    let workload = AccessCompiler.Place.Workload(namespace: record.namespace, labels: record.labels, isShared: isShared(record))
    return AccessCompiler.Place(workload: workload, gateway: gateway, owner: gateway?.key.namespace, services: services)
  }
}
