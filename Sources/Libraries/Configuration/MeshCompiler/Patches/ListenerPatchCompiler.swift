import MeshObjects
import Primitives
import SnapshotModel

/// The settings that EnvoyFilters give to the listeners of this node's workloads and gateways.
struct ListenerPatchCompiler {
  let index: PatchIndex

  /// The node-to-node settings from all patches in the mesh, since a request may have entered at any node.
  var meshHop: MeshHopSettings {
    var hop = MeshHopSettings()
    let entries = index.entries.filter { !index.selection.teams.contains($0.namespace) }
    for entry in entries { for setting in Self.settings(of: entry.patch) { hop.include(setting) } }
    hop.gatewaySkipsForwardedFor = entries.contains {
      $0.patch.match.holds(in: .gateway) && Self.settings(of: $0.patch).contains(.skipsForwardedFor)
    }
    return hop
  }

  /// Applies the patches, and reports those that have no effect because their port is shared.
  func apply(to workloads: inout [LocalWorkload], _ gateways: inout [GatewayListener], _ store: WorkloadStore) -> [Finding] {
    if index.entries.isEmpty { return [] }
    for local in workloads.indices where !workloads[local].isGateway {
      let written = index.patches(for: store.entries[workloads[local].workload].record).compactMap(Self.matched)
      workloads[local].listenerPatches = (written + Self.builtinFilters(of: workloads[local]))
        .filter { $0.match.holds(in: .inbound) || $0.match.holds(in: .outbound) }
    }
    var findings: [Finding] = workloads.flatMap { clusterPatchesOfGuests(at: store.entries[$0.workload].record) }
    let matched = index.entries.compactMap { entry in Self.matched(entry).map { (entry: entry, settings: $0) } }
    let builtins = workloads.map { $0.isGateway ? Self.builtinFilters(of: $0) : [] }
    var ports: [Int: [GatewayBinding: Port]] = [:]
    for (position, listener) in gateways.enumerated() {
      let local = listener.localWorkload
      let port =
        ports[local]?[listener.place]
        ?? self.port(
          gateways.filter { $0.localWorkload == local && $0.place == listener.place }, matched,
          store.entries[workloads[local].workload].record)
      ports[local, default: [:]][listener.place] = port
      gateways[position].settings =
        settings(of: listener, at: port, &findings) + builtins[local].settings(at: PatchSite(listener))
      for case .tls(let parameters) in gateways[position].settings {
        gateways[position].role = parameters.applied(to: gateways[position].role)
      }
    }
    return findings
  }

  /// The routes of all namespaces share a gateway's clusters, so a guest does not change them.
  private func clusterPatchesOfGuests(at record: WorkloadRecord) -> [Finding] {
    let selection: PolicySelection = index.selection
    guard selection.isShared(record) else { return [] }
    return index.entries.filter { entry in
      entry.patch.effects[ClusterPatch.self]?.settings.isEmpty == false
        && !selection.selects(entry.target, of: entry.key, record)
        && selection.isGuest(entry.target, of: entry.namespace, at: record.labels)
    }.map {
      $0.notEnforced(
        "at the default gateway, whose clusters serve all namespaces", hint: "write the patch in \(selection.rootNamespace)")
    }
  }

  /// A port whose TLS servers each have their own connection manager, but share one socket.
  private struct Port {
    let gateways: [String]
    /// The listener patches, each with the Gateways that it targets.
    let patches: [(entry: PatchIndex.Entry, settings: MatchedSettings, named: Set<String>)]
  }

  private func port(
    _ listeners: [GatewayListener], _ matched: [(entry: PatchIndex.Entry, settings: MatchedSettings)], _ record: WorkloadRecord
  ) -> Port {
    let gateways = listeners.flatMap(\.gateways)
    let passed = PassedGateways(at: matched.isEmpty ? [] : listeners)
    return Port(
      gateways: gateways,
      patches: matched.filter { $0.entry.patch.proxy?.holds(for: record) != false }.map { entry, settings in
        let isForAll = index.selection.selects(entry.target, of: entry.key, record)
        return (
          entry, settings,
          isForAll ? Set(gateways) : passed.named(by: entry.target, of: entry.namespace, record, index.selection)
        )
      })
  }

  /// Settings act before routing, so they affect all of a listener's Gateways, and apply only if all of those request them.
  private func settings(of listener: GatewayListener, at port: Port, _ findings: inout [Finding]) -> [ListenerSetting] {
    let site = PatchSite(listener)
    var written: [(entry: PatchIndex.Entry, settings: [ListenerSetting])] = []
    var askers: [ListenerSetting: Set<String>] = [:]
    for (entry, matched, named) in port.patches {
      let settings = [matched].settings(at: site)
      for setting in settings { askers[setting, default: []].formUnion(named) }
      if !named.isDisjoint(with: listener.gateways) { written.append((entry, settings)) }
    }
    let agreed = written.flatMap { entry, settings in
      let isOfSocket: Bool = [.listener, .listenerFilter].contains(entry.patch.applyTo)
      let affectedGateways = isOfSocket ? port.gateways : listener.gateways
      return settings.filter { setting in
        let askingGateways: Set<String> = askers[setting] ?? []
        guard let other = affectedGateways.first(where: { !askingGateways.contains($0) }) else { return true }
        findings.append(
          entry.notEnforced(
            "at port \(listener.place.name): its settings would hold for the Gateway \(other), too",
            hint: "give both Gateways the same settings, or one a gateway of its own: mesh-node gateway add --for NAME"))
        return false
      }
    }
    // Keep only the last of equal settings, such as a log that two Gateways request. Keep all reply mappers, since the first
    // match wins there.
    var seen: Set<ListenerSetting> = []
    let lastFirst: [ListenerSetting] = agreed.reversed().filter { setting in
      if case .replyMapper = setting { return true }
      return seen.insert(setting).inserted
    }
    return lastFirst.reversed()
  }

  private static func settings(of patch: EnvoyFilter.Patch) -> [ListenerSetting] {
    patch.effects[ListenerPatch.self]?.settings ?? patch.effects[ClusterPatch.self]?.spelling.map { [$0] } ?? []
  }

  private static func matched(_ entry: PatchIndex.Entry) -> MatchedSettings? {
    // Each setting applies to one kind of network filter anyway, so drop that match condition.
    var match = entry.patch.match
    match.listener.isHTTP = nil
    let settings = Self.settings(of: entry.patch)
    return settings.isEmpty ? nil : MatchedSettings(settings, where: match)
  }

  private static func builtinFilters(of workload: LocalWorkload) -> [MatchedSettings] {
    let filters = workload.patches?.filters.filter { $0.effects[BuiltinFilterPatch.self] != nil } ?? []
    return filters.map(\.scope.match).removingRepeats().map { MatchedSettings([.runsBuiltinFilters], where: $0) }
  }
}

/// An EnvoyFilter cluster patch, stored in the `ClientScope` of the clients that it selects.
struct MatchedClusterPatch: Hashable {
  let match: PatchMatch
  let settings: [ClusterSetting]
}

extension PatchIndex {
  func clusterPatches(for record: WorkloadRecord) -> [MatchedClusterPatch] {
    guard entries.contains(where: { $0.patch.applyTo == .cluster }) else { return [] }
    return patches(for: record).compactMap { entry in
      guard let settings = entry.patch.effects[ClusterPatch.self]?.settings, !settings.isEmpty else { return nil }
      return MatchedClusterPatch(match: entry.patch.match, settings: settings)
    }
  }
}

extension ClientScope {
  /// - Parameter name: Istio's name of the cluster.
  func clusterSettings(for name: @autoclosure () -> String, isInbound: Bool = false) -> [ClusterSetting] {
    if clusterPatches.isEmpty { return [] }
    let name = name()
    let context: PatchMatch.Context = if isInbound { .inbound } else if isGateway { .gateway } else { .outbound }
    let settings = clusterPatches.filter { $0.match.holds(forCluster: name, in: context) }.flatMap(\.settings)
    return isInbound ? settings.filter(\.bearsOnApplications) : settings
  }
}
