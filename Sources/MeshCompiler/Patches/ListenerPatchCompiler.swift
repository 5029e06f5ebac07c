import MeshObjects
import SnapshotModel

/// The settings that EnvoyFilters give to the listeners of this node's workloads and gateways.
struct ListenerPatchCompiler {
  let index: PatchIndex

  /// Of all patches of the mesh, since a request may have come in on any node.
  var meshHop: MeshHopSettings {
    var hop = MeshHopSettings()
    for entry in index.entries { for setting in Self.settings(of: entry.patch) { hop.include(setting) } }
    hop.gatewaySkipsForwardedFor = index.entries.contains {
      $0.patch.match.holds(in: .gateway) && Self.settings(of: $0.patch).contains(.skipsForwardedFor)
    }
    return hop
  }

  func apply(to workloads: inout [LocalWorkload], _ gateways: inout [GatewayListener], _ store: WorkloadStore) {
    if index.entries.isEmpty { return }
    for local in workloads.indices where !workloads[local].isGateway {
      let patches = matched(index.patches(for: store.entries[workloads[local].workload].record), of: workloads[local])
      workloads[local].listenerPatches = patches.filter { $0.match.holds(in: .inbound) || $0.match.holds(in: .outbound) }
    }
    for place in gateways.indices {
      let record = store.entries[workloads[gateways[place].localWorkload].workload].record
      let patches = matched(index.patches(for: record, at: gateways[place]), of: workloads[gateways[place].localWorkload])
      gateways[place].settings = patches.settings(at: PatchSite(gateways[place]))
      for case .tls(let parameters) in gateways[place].settings {
        gateways[place].role = parameters.applied(to: gateways[place].role)
      }
    }
  }

  private static func settings(of patch: EnvoyFilter.Patch) -> [ListenerSetting] {
    patch.effects[ListenerPatch.self]?.settings ?? patch.effects[ClusterPatch.self]?.spelling.map { [$0] } ?? []
  }

  private func matched(_ entries: [PatchIndex.Entry], of workload: LocalWorkload) -> [MatchedSettings] {
    let written = entries.compactMap { entry -> MatchedSettings? in
      // Each setting belongs to one kind of network filter, so the condition on that says nothing more.
      var match = entry.patch.match
      match.listener.isHTTP = nil
      let settings = Self.settings(of: entry.patch)
      return settings.isEmpty ? nil : MatchedSettings(settings, where: match)
    }
    let filters = workload.patches?.filters.filter { $0.effects[BuiltinFilterPatch.self] != nil } ?? []
    return written + filters.map { MatchedSettings([.runsBuiltinFilters], where: $0.scope.match) }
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
    let (name, context): (String, PatchMatch.Context) = (name(), isInbound ? .inbound : isGateway ? .gateway : .outbound)
    let settings = clusterPatches.filter { $0.match.holds(forCluster: name, in: context) }.flatMap(\.settings)
    return isInbound ? settings.filter(\.bearsOnApplications) : settings
  }
}
