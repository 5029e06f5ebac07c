import MeshObjects
import SnapshotModel

/// The settings that EnvoyFilters give to the listeners of this node's workloads and gateways.
struct ListenerPatchCompiler {
  let index: PatchIndex

  /// Of all patches of the mesh, since a request may have come in on any node.
  var meshHop: MeshHopSettings {
    var hop = MeshHopSettings()
    let entries = index.entries.filter { !index.selection.teams.contains($0.namespace) }
    for entry in entries { for setting in Self.settings(of: entry.patch) { hop.include(setting) } }
    hop.gatewaySkipsForwardedFor = entries.contains {
      $0.patch.match.holds(in: .gateway) && Self.settings(of: $0.patch).contains(.skipsForwardedFor)
    }
    return hop
  }

  /// Returns the patches that a shared port keeps from their effect.
  func apply(to workloads: inout [LocalWorkload], _ gateways: inout [GatewayListener], _ store: WorkloadStore) -> [Finding] {
    if index.entries.isEmpty { return [] }
    for local in workloads.indices where !workloads[local].isGateway {
      let written = index.patches(for: store.entries[workloads[local].workload].record).compactMap(Self.matched)
      workloads[local].listenerPatches = (written + Self.builtinFilters(of: workloads[local]))
        .filter { $0.match.holds(in: .inbound) || $0.match.holds(in: .outbound) }
    }
    var findings: [Finding] = []
    for (position, listener) in gateways.enumerated() {
      let workload = workloads[listener.localWorkload]
      let atPort = gateways.filter { $0.localWorkload == listener.localWorkload && $0.place == listener.place }
      gateways[position].settings =
        settings(of: listener, among: atPort, of: store.entries[workload.workload].record, &findings)
        + Self.builtinFilters(of: workload).settings(at: PatchSite(listener))
      for case .tls(let parameters) in gateways[position].settings {
        gateways[position].role = parameters.applied(to: gateways[position].role)
      }
    }
    return findings
  }

  /// A setting acts before a request has a route, and so on all Gateways of the listener. It holds only where all have asked for it.
  ///
  /// - Parameter atPort: TLS servers have a connection manager each, and one socket together.
  private func settings(
    of listener: GatewayListener, among atPort: [GatewayListener], of record: WorkloadRecord, _ findings: inout [Finding]
  ) -> [ListenerSetting] {
    let site = PatchSite(listener)
    var written: [(entry: PatchIndex.Entry, settings: [ListenerSetting])] = []
    var askers: [ListenerSetting: Set<String>] = [:]
    for entry in index.entries where entry.patch.proxy?.holds(for: record) != false {
      guard let settings = Self.matched(entry).map({ [$0].settings(at: site) }), !settings.isEmpty else { continue }
      let named =
        index.selection.selects(entry.target, of: entry.namespace, record)
        ? Set(atPort.flatMap(\.gateways))
        : index.selection.gateways(of: entry.target, of: entry.namespace, at: atPort, of: record)
      for setting in settings { askers[setting, default: []].formUnion(named) }
      if !named.isDisjoint(with: listener.gateways) { written.append((entry, settings)) }
    }
    let agreed = written.flatMap { entry, settings in
      let sharing = [.listener, .listenerFilter].contains(entry.patch.applyTo) ? atPort.flatMap(\.gateways) : listener.gateways
      return settings.filter { setting in
        guard let other = sharing.first(where: { askers[setting]?.contains($0) != true }) else { return true }
        findings.append(
          entry.notEnforced(
            "at port \(listener.place.name): its settings would hold for the Gateway \(other), too",
            hint: "give both Gateways the same settings, or one a gateway of its own: mesh-node gateway add --for NAME"))
        return false
      }
    }
    // A log that two Gateways ask for is written once. The last of equal settings decides, but the first mapper that matches.
    var seen: Set<ListenerSetting> = []
    return agreed.reversed().filter { if case .replyMapper = $0 { true } else { seen.insert($0).inserted } }.reversed()
  }

  private static func settings(of patch: EnvoyFilter.Patch) -> [ListenerSetting] {
    patch.effects[ListenerPatch.self]?.settings ?? patch.effects[ClusterPatch.self]?.spelling.map { [$0] } ?? []
  }

  private static func matched(_ entry: PatchIndex.Entry) -> MatchedSettings? {
    // Each setting belongs to one kind of network filter, so the condition on that says nothing more.
    var match = entry.patch.match
    match.listener.isHTTP = nil
    let settings = Self.settings(of: entry.patch)
    return settings.isEmpty ? nil : MatchedSettings(settings, where: match)
  }

  private static func builtinFilters(of workload: LocalWorkload) -> [MatchedSettings] {
    let filters = workload.patches?.filters.filter { $0.effects[BuiltinFilterPatch.self] != nil } ?? []
    return filters.map { MatchedSettings([.runsBuiltinFilters], where: $0.scope.match) }
  }
}

/// A patch of clusters, as part of the scope of the clients that it is for.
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
    let context: PatchMatch.Context = isInbound ? .inbound : isGateway ? .gateway : .outbound
    let settings = clusterPatches.filter { $0.match.holds(forCluster: name, in: context) }.flatMap(\.settings)
    return isInbound ? settings.filter(\.bearsOnApplications) : settings
  }
}
