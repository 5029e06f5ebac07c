import Cluster
import Consensus
import MeshCompiler
import MeshObjects
import Networking
import Primitives
import SnapshotModel

/// Answers from what was compiled last.
extension SnapshotPublisher {
  /// The access policies of a workload of any node.
  ///
  /// - Parameter service: that is called, an index into the snapshot's services.
  public func access(toWorkload key: String, as service: Int?) -> AccessPolicies {
    compiler.access(toWorkload: key, as: service)
  }

  /// The limits of the whole mesh for requests to a workload of any node.
  public func patches(ofWorkload key: String) -> WorkloadPatches? { compiler.patches(ofWorkload: key) }

  public func services(seenFrom namespace: String) -> [Service] { compiler.services(seenFrom: namespace) }

  /// Nil while the compiler is stuck or leaves objects out: a dry run would meet the same fault, and hold up its repair.
  public nonisolated func gatewayDryRun(in view: ClusterView, applications: [WorkloadRecord] = []) -> GatewayDryRun? {
    if crashWatch?.reasonsNotReady.isEmpty == false { return nil }
    var settings = layout.settings
    settings.teams = view.control.rights.teamNames
    settings.isolatesTenants = view.control.settings.isolatesTenants ?? settings.isolatesTenants
    return GatewayDryRun(settings, gateways: view.gateways, applications: applications)
  }

  public var exports: [ExportedService] { compiler.exports }

  /// The trust domains that a new site, or a new name of this one, cannot have.
  public var takenDomains: Set<String> { contexts.takenDomains }

  /// Whether the workers accept a trust domain as the cluster's own; with `isShown`, whether all their certificates are of it.
  public func serves(trustDomain name: String, isShown: Bool) async -> Bool {
    let own: CertificateManager.Holdings? = contexts.holdings
    await refresh()
    guard let own, own.trust.aliases.union([own.trust.trustDomain]).contains(name) else { return false }
    return !isShown || own.workloads.values.allSatisfy { $0.chain.isEmpty || $0.id.trustDomain == name }
  }

  /// The modules of all plug-ins in the configuration that is served.
  public var modules: Set<ModuleSource> { compiler.modules }

  /// The access policies as they would be with these objects added.
  public func accessPreview(with objects: [StoredObject]) -> AccessPreview { compiler.accessPreview(with: objects) }

  public func accessPreview(with objects: [StoredObject], without gone: [ObjectKey]) -> AccessPreview {
    compiler.accessPreview(with: objects, without: gone)
  }

  /// The open guards of the served configuration and of the custom resources beside it, and those with an open gap.
  public nonisolated func openGuards(beside auxiliary: AuxiliaryStore, _ gaps: [GuardGap]) async -> [OpenGuard] {
    let unjudged = gaps.filter { $0.effect == .open }.map { OpenGuard(RecordKey($0.key), $0.text) }
    return await (serving?.openGuards ?? []) + OpenGuard.all(in: auxiliary) + unjudged
  }
}
