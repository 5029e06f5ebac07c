import Cluster
import Consensus
import MeshCompiler
import MeshObjects
import Networking
import Primitives
import SnapshotModel

/// Queries against the most recently compiled state.
extension SnapshotPublisher {
  /// The access policies of a workload of any node.
  ///
  /// - Parameter service: the called service, as an index into the snapshot's services.
  public func access(toWorkload key: String, as service: Int?) -> AccessPolicies {
    compiler.access(toWorkload: key, as: service)
  }

  /// The EnvoyFilter patches, including global rate limits, that apply to a workload on any node.
  public func patches(ofWorkload key: String) -> WorkloadPatches? { compiler.patches(ofWorkload: key) }

  public func services(seenFrom namespace: String) -> [Service] { compiler.services(seenFrom: namespace) }

  /// Prepares a dry run of the gateways. Nil while the compiler is stuck or omits objects: it would hit the same fault and delay the fix.
  public nonisolated func gatewayDryRun(in view: ClusterView, applications: [WorkloadRecord] = []) -> GatewayDryRun? {
    if crashWatch?.reasonsNotReady.isEmpty == false { return nil }
    var settings = layout.settings
    settings.teams = view.control.rights.teamNames
    settings.isolatesTenants = view.control.settings.isolatesTenants ?? settings.isolatesTenants
    settings.guardsOfAllHosts = MigratedGuards(in: view.control).candidates
    return GatewayDryRun(settings, gateways: view.gateways, applications: applications)
  }

  public var exports: [ExportedService] { compiler.exports }

  /// The trust domains already in use, which neither a new site nor a renaming of this site may take.
  public var takenDomains: Set<String> { contexts.takenDomains }

  /// Whether the proxy accepts the trust domain as its own; with `isShown`, whether all of its certificates use it.
  public func serves(trustDomain name: String, isShown: Bool) async -> Bool {
    let own: CertificateManager.Holdings? = contexts.holdings
    await refresh()
    guard let own, own.trust.aliases.union([own.trust.trustDomain]).contains(name) else { return false }
    return !isShown || own.workloads.values.allSatisfy { $0.chain.isEmpty || $0.id.trustDomain == name }
  }

  /// The modules of all plug-ins in the configuration that is served.
  public var modules: Set<ModuleSource> { compiler.modules }

  /// The access policies as they would be with these objects added.
  public func accessPreview(with objects: [StoredObject]) async -> AccessPreview {
    await preview(of: objects) { $0.accessPreview(with: objects) }
  }

  public func accessPreview(with objects: [StoredObject], without gone: [ObjectKey]) async -> AccessPreview {
    await preview(of: objects) { $0.accessPreview(with: objects, without: gone) }
  }

  /// Previews a large change on a copy of the compiler, so that snapshots are published meanwhile.
  private func preview(of objects: [StoredObject], _ make: @escaping @Sendable (SnapshotCompiler) -> AccessPreview) async
    -> AccessPreview
  {
    let isLarge: Bool = objects.reduce(0) { $0 + $1.object.canonical.count } > ConfigurationLimits.smallSourcesBytesMax
    guard isLarge, let preview = try? await LongWork.run({ [compiler] _ in make(compiler) }) else { return make(compiler) }
    return preview
  }

  /// The access-control objects that are not enforced or leave a gap, in the served configuration and custom resources.
  public nonisolated func openGuards(beside auxiliary: AuxiliaryStore, _ gaps: [GuardGap]) async -> [OpenGuard] {
    let unjudged = gaps.filter { $0.effect == .open }.map { OpenGuard(RecordKey($0.key), $0.text) }
    return await (serving?.openGuards ?? []) + OpenGuard.all(in: auxiliary) + unjudged
  }
}
