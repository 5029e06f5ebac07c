import MeshObjects
import Primitives
import SnapshotModel

/// The plug-ins, scripts and external processors of each workload, in the order in which requests pass them.
struct FilterCompiler: Sendable {
  private struct Entry {
    var key: ObjectKey
    var target: PolicyTarget
    var binding: FilterBinding
    /// True to apply only to gateways, false to apply only to other workloads, and nil for both.
    var isForGateways: Bool?
    var proxy: ProxyMatch?
    var group: Group
    var priority: Int

    var order: (UInt8, Group, Int) { (binding.phase.rawValue, group, priority) }
    var selector: Selector { Selector(namespace: key.namespace, target: target, isForGateways: isForGateways) }
  }

  private struct Selector: Hashable {
    var namespace: String
    var target: PolicyTarget
    var isForGateways: Bool?
  }

  /// The order within one phase.
  private enum Group: Comparable { case named, unspecified, patch }

  private var entries: [Entry] = []
  /// Clusters that EnvoyFilters add.
  private var aliases: [(key: ObjectKey, target: PolicyTarget, cluster: AddedCluster)] = []
  private var environments = ProxyEnvironments()
  private var selection = PolicySelection(rootNamespace: "")
  /// The modules of the whole mesh. Every node preloads them before a workload needs them.
  private(set) var modules: Set<ModuleSource> = []

  init() {}

  init(_ objects: inout ConfigStore, _ patches: PatchIndex) {
    selection = patches.selection
    environments = ProxyEnvironments(&objects)
    for stored in objects.oldestFirst([.wasmPlugin, .trafficExtension]).map(\.stored) {
      if case .proxyExtension(let written) = stored.object.spec { add(written, stored, objects) }
    }
    for entry in patches.entries where entry.patch.proxy?.mismatch == nil { add(entry) }
    entries.sort { $0.order < $1.order }
    modules = Set(entries.compactMap(\.binding.filter.module).filter { !$0.lacksCredentials || $0.isForWorkerNodes })
  }

  /// Whether some workload selector had a filter in `old` that may call services, but no longer has one.
  func dropsCallers(of old: FilterCompiler) -> Bool {
    func callers(_ entries: [Entry]) -> Set<Selector> {
      Set(entries.filter(\.binding.filter.mayCallServices).map(\.selector))
    }
    return !callers(old.entries).isSubset(of: callers(entries))
  }

  private mutating func add(_ written: ProxyExtension, _ stored: StoredObject, _ objects: ConfigStore) {
    let namespace = stored.key.namespace
    var binding = written.binding
    binding.filter.name = stored.key.description
    binding.filter.namespace = stored.key.namespace
    if case .wasm(var plugin) = binding.filter.code {
      let key = written.pullSecret.map { ObjectKey(kind: .secret, namespace: namespace, name: $0) }
      if let key, case .secret(let secret)? = objects[key]?.stored.object.spec {
        plugin.module.credentials = secret.data[".dockerconfigjson"] ?? []
        plugin.module.lacksCredentials = secret.isSealed
        plugin.module.isForWorkerNodes = namespace == selection.rootNamespace
      }
      if written.pullsAlways { plugin.module.version = Array("\(stored.created)".utf8) + stored.object.canonical }
      plugin.module.team = selection.teams.contains(namespace) ? namespace : nil
      plugin.readsNodeEnvironment = namespace == selection.rootNamespace
      binding.filter.code = .wasm(plugin)
    }
    let group: Group = binding.phase == .admitted && written.phase != .stats ? .unspecified : .named
    // Entries are sorted in ascending order, but a higher priority runs earlier, and a filter without one runs last.
    let rank: Int = written.priority.map { -$0 } ?? .max
    entries.append(Entry(key: stored.key, target: written.target, binding: binding, group: group, priority: rank))
  }

  /// Loads an EnvoyFilter patch's code for the workloads that may need it. `WorkloadPatches` decides where it runs.
  private mutating func add(_ entry: PatchIndex.Entry) {
    if let cluster = entry.patch.effects[AddedCluster.self] { aliases.append((entry.key, entry.target, cluster)) }
    let match = entry.patch.applyTo == .extensionConfig ? PatchMatch() : entry.patch.match
    let side: FilterBinding.Side? =
      switch match.context {
      case .any: nil
      case .inbound: .server
      default: .client
      }
    let place = FilterBinding.Match(side: side, ports: match.listener.ports.map { UInt16(clamping: $0) })
    for var filter in entry.patch.effects.code where match.context != .waypoint {
      if case .wasm(var plugin) = filter.code {
        plugin.module.team = selection.teams.contains(entry.namespace) ? entry.namespace : nil
        plugin.readsNodeEnvironment = entry.namespace == selection.rootNamespace
        filter.code = .wasm(plugin)
      }
      var binding = FilterBinding(filter, phase: .admitted, matches: [place])
      binding.isOfPatch = true
      entries.append(
        Entry(
          key: entry.key, target: entry.target, binding: binding,
          isForGateways: match.context == .any ? nil : match.context == .gateway, proxy: entry.patch.proxy, group: .patch,
          priority: 0))
    }
  }

  /// Gives each workload its filters, and the clusters that those filters may call.
  func apply(
    to workloads: inout [LocalWorkload], _ gateways: [GatewayListener], _ clients: [LocalClient], _ objects: ConfigStore,
    _ pool: inout ClusterPool
  ) {
    defer { environments.apply(to: &workloads, pool.workloads, selection) }
    if entries.isEmpty { return }
    var callable: [ClientScope: [String: ClusterIndex]] = [:]
    for index in workloads.indices {
      let record = pool.workloads.entries[workloads[index].workload].record
      let listeners = gateways.filter { $0.localWorkload == index }
      let ownServices = pool.catalog.services(of: record)
      let reach = WorkloadReach(of: record, listeners, objects, pool.catalog, selection)
      workloads[index].filters = entries.compactMap { binding(of: $0, for: record, reach) }
      guard workloads[index].filters.contains(where: \.filter.mayCallServices),
        let scope = clients.first(where: { $0.key == record.key })?.scope
      else { continue }
      let clusters = callable[scope] ?? clusters(for: scope, of: record, &pool)
      callable[scope] = clusters
      workloads[index].filterClusters = clusters
      // An external processor cannot process the calls that are sent to it.
      workloads[index].filters.removeAll { binding in
        guard case .processor(let processor) = binding.filter.code, let cluster = clusters[processor.cluster] else {
          return false
        }
        return ownServices.contains { $0 == pool.inputs[cluster]?.service }
      }
    }
  }

  private func binding(of entry: Entry, for record: WorkloadRecord, _ reach: WorkloadReach) -> FilterBinding? {
    if let isForGateways = entry.isForGateways, isForGateways != record.isGateway { return nil }
    guard entry.proxy?.holds(for: record) != false,
      let traffic = reach.traffic(of: entry.target, of: entry.key, actsOnConnections: entry.binding.filter.isNetwork)
    else { return nil }
    var binding = entry.binding
    (binding.gateways, binding.exemptServices) = traffic
    return binding
  }

  /// Returns the clusters that a workload's filters may call, by name. Filters choose at run time, so every visible service needs one.
  private func clusters(for scope: ClientScope, of record: WorkloadRecord, _ pool: inout ClusterPool) -> [String: ClusterIndex]
  {
    var clusters: [String: ClusterIndex] = [:]
    for index in pool.catalog.entries.indices {
      let service = pool.catalog.entries[index].service
      guard pool.catalog.index(ofHost: service.host, seenFrom: scope.namespace) == index else { continue }
      let subsets: [String?] = [nil] + (pool.rule(forService: index, client: scope)?.subsets.map(\.name) ?? [])
      for port in service.ports {
        for subset in subsets {
          clusters["outbound|\(port.number)|\(subset ?? "")|\(service.host)"] =
            pool.cluster(service: index, port: port, subset: subset, client: scope)
        }
      }
    }
    // Add the names of the clusters that EnvoyFilters define. The filters of all namespaces share this table, so a name that
    // the root namespace has defined for this workload cannot be redefined by another namespace.
    var namesOfRoot: Set<String> = []
    for (key, target, alias) in aliases {
      let isOfRoot = key.namespace == selection.rootNamespace
      // A guest may add a name, but not take one that other namespaces' filters use.
      let isNewOfGuest: Bool =
        clusters[alias.name] == nil && selection.isShared(record)
        && selection.isGuest(target, of: key.namespace, at: record.labels)
      guard isOfRoot || key.namespace == scope.namespace || selection.selects(target, of: key, record) || isNewOfGuest else {
        continue
      }
      if !isOfRoot, namesOfRoot.contains(alias.name) { continue }
      if isOfRoot, selection.selects(target, of: key, record) { namesOfRoot.insert(alias.name) }
      clusters[alias.name] = clusters["outbound|\(alias.service.port)||\(alias.service.host)"]
    }
    return clusters
  }
}

extension ExtensionFilter {
  fileprivate var mayCallServices: Bool { if case .lua(let source) = code { source.contains("httpCall") } else { true } }
}

extension SnapshotCompiler {
  /// The modules of all plug-ins of the mesh.
  public var modules: Set<ModuleSource> { filters.modules }
}
