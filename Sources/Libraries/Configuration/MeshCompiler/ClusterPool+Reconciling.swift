import Primitives
import SnapshotModel

/// Decides which clusters exist.
extension ClusterPool {
  /// Begins to decide which clusters these hosts need; nil: all hosts. No destination may be resolved before `reconcile`.
  mutating func beginReconciling(_ hosts: Set<String>?) {
    reconciling = hosts
    used = [Self.passthrough]
    forgetAnswers()
  }

  /// Marks a service's clusters as needed for a client, for every port and subset, even if no route names the service.
  mutating func require(service: Int, client: ClientScope) {
    for cluster in neededClusters(of: service, for: client) { require(cluster) }
  }

  mutating func keys(of service: Int, for client: ClientScope) -> [Key] { neededClusters(of: service, for: client).map(\.key) }

  /// One cluster for each port and subset of the service. A gateway also needs them per Gateway with its own TLS settings.
  private mutating func neededClusters(of service: Int, for client: ClientScope) -> [DesiredCluster] {
    let entry = catalog.entries[service]
    var needed: [DesiredCluster] = []
    if client.isGateway, client.gateway == nil {
      for gateway in backendTLS.gateways(calling: entry.service.host) {
        var throughGateway = client
        throughGateway.gateway = gateway
        needed += neededClusters(of: service, for: throughGateway)
      }
    }
    let rule = rule(forService: service, client: client)
    let subsets = [nil] + (rule?.subsets ?? []).map { Optional($0) }
    for port in entry.service.routedPorts { needed += subsets.map { desired(service, port: port, $0, rule, client) } }
    for port in undeclaredPorts(of: entry) {
      needed += subsets.map { desired(service, port: port, $0, rule, client) }.filter { byKey[$0.key] != nil }
    }
    return needed + entry.service.udpPorts.map { desired(service, udpPort: $0.number, rule, client) }
  }

  /// Returns the undeclared ports that routes have used. Their clusters stay, because not all routes record their destinations.
  private func undeclaredPorts(of entry: ServiceCatalog.Entry) -> [Service.Port] {
    guard entry.service.hasOtherPorts else { return [] }
    let known = (byService[entry.id] ?? []).compactMap { inputs[$0] }.filter { input in
      !input.key.isUDP && !input.entry.service.ports.contains { $0.number == input.key.port }
    }
    return Set(known.map(\.key.port)).sorted().compactMap(entry.service.port)
  }

  private mutating func require(_ desired: DesiredCluster) {
    guard let known = byKey[desired.key] else {
      // Defer adding while the service has an unused cluster, which may be reused for this one.
      let hasUnusedCluster: Bool = (byService[desired.key.service] ?? []).contains { !used.contains($0) }
      if hasUnusedCluster { missing.append(desired) } else { _ = add(desired) }
      return
    }
    used.insert(known)
    let old = inputs[known]
    if old?.entry !== catalog.entries[desired.service] || old?.rule !== desired.rule {
      replace(known, with: input(of: desired))
    }
  }

  /// Adds missing clusters and removes unused ones, moving the last into the gaps. A cluster whose only change is its rule keeps
  /// its index. Returns the hosts of moved clusters, whose routes must be resolved again.
  mutating func reconcile() -> Set<String> {
    defer {
      reconciling = []
      used = []
      missing = []
      departed = []
    }
    var stale = unused()
    for desired in missing where byKey[desired.key] == nil {
      let reusable = byService[desired.key.service]?.first { index in
        guard stale.contains(index), let key = inputs[index]?.key else { return false }
        return key.port == desired.key.port && key.subset == desired.key.subset && key.isUDP == desired.key.isUDP
      }
      guard let reusable else {
        _ = add(desired)
        continue
      }
      stale.remove(reusable)
      if let key = inputs[reusable]?.key { byKey[key] = nil }
      byKey[desired.key] = reusable
      replace(reusable, with: input(of: desired))
    }
    return drop(stale)
  }

  /// The clusters of the reconciled hosts and of departed services that no client has required.
  private func unused() -> Set<ClusterIndex> {
    guard let reconciling else { return used.count == clusters.count ? [] : Set(clusters.indices).subtracting(used) }
    let present = reconciling.flatMap { catalog.byHost[$0] ?? [] }.map { catalog.entries[$0].id }
    let affected = departed.union(present).flatMap { byService[$0] ?? [] }
    return Set(affected).subtracting(used)
  }

  /// Removes clusters, moving the last one into each gap. Returns the hosts of the moved clusters, with their aliases.
  private mutating func drop(_ stale: Set<ClusterIndex>) -> Set<String> {
    var moves: Set<String> = []
    for index in stale.sorted(by: >) {
      let last = clusters.count - 1
      forget(index)
      if index != last {
        inputs[index] = inputs[last]
        if let key = inputs[last]?.key {
          byKey[key] = index
          byService[key.service] = (byService[key.service] ?? []).map { $0 == last ? index : $0 }
          moves.insert(key.service.host)
        }
        changedClusters.insert(index)
      }
      clusters.remove(at: index)
      inputs.removeLast()
      changedClusters.remove(last)
    }
    return catalog.withAliases(moves)
  }

  private mutating func forget(_ index: ClusterIndex) {
    guard let key = inputs[index]?.key else { return }
    byKey[key] = nil
    byService[key.service]?.removeAll { $0 == index }
    if byService[key.service]?.isEmpty == true {
      byService[key.service] = nil
      members[key.service] = nil
    }
  }
}
