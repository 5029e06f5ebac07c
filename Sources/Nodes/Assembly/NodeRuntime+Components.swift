import ACMEControl
import AddressControl
import Admin
import Cluster
import FeatureSupport
import LoginControl
import MeshActors
import NodeSetup
import Primitives
import Proxy
import ReleaseControl
import SiteControl
import Telemetry
import TrialControl
import Trials

extension CertificateManager: NodeComponent {}
extension SecretFetcher: NodeComponent {}
extension TrafficRecorder: NodeComponent {}

extension NodeRuntime {
  nonisolated var reachability: Reachability {
    Reachability(cluster: cluster, system: system, log: log, peers: proxy.peers) { await self.isStopping }
  }

  /// Creates all of the node's background components. Within a phase, they start in this order.
  func makeComponents() -> [any NodeComponent] {
    let firstConfiguration = FirstConfiguration(of: file, cluster: cluster, client: configuration, log: log, audit: parts.audit)
    return [
      ClusterProblems(
        parts: parts, cluster: cluster, identities: identities, gateways: gateways, secretFetcher: secretFetcher),
      FencingController(parts: parts, cluster: cluster, access: access, restart: { await self.restart(with: $0) }),
      identities,
      secretFetcher,
      nodeFeatures.logins.component,
      ClusterFollower(
        parts: parts, cluster: cluster, system: system, snapshots: snapshots, ownTraffic: ownTraffic, catchingUp: catchingUp,
        documents: documents, firstConfiguration: firstConfiguration),
      firstConfiguration,
      discovery,
      documents,
      ProxyProblems(cluster: cluster, proxy: proxy, snapshots: snapshots),
      SilentGateways(cluster: cluster, system: system, snapshots: snapshots, ownTraffic: ownTraffic),
      ownTraffic,
      trialParticipant,
      TrialController(cluster: access, errors: { [adminState] in await adminState.activeErrors() }, report: reportTrial),
      releaseController,
      catchingUp,
      HeapTrimmer(),
      joinSecretSynchronizer,
      CertificateWatch(
        parts: parts, cluster: cluster, proxy: proxy, snapshots: snapshots, identities: identities,
        certificates: { await self.certificates }),
      nodeFeatures.acme.component,
      MetricsPush(parts: parts, proxy: proxy, snapshots: snapshots, families: { await self.metricFamilies() }),
      HostSetupProblems(parts: parts, cluster: cluster),
      LogProblems(audit: parts.audit),
      nodeFeatures.sites.component,
      addressController,
      FloatingAddressController(cluster: access, hostAddresses: ClusterFile.addressesOfThisHost) { [cluster] in
        try await cluster.publish(opaque: $0)
      },
      maintenanceController,
      DedicationRecorder(cluster: access),
      BackgroundJob { await ControlKeyFile(in: self.parts.directory).follow(self.cluster) },
      BackgroundJob { await UnusedMark(in: self.parts.directory).removeOnceUsed(by: self.cluster) },
      ReplacedProcessWatch(replaced: features.replaced),
      StoppedUnitWatch(snapshots: snapshots, units: features.attachedUnits, workloads: workloads),
      CaptureWatch(rules: features.hostCapture, workloads: workloads, snapshots: snapshots),
      PortOwnerQuestions(owners: proxy.portOwners, system: system),
      AttachmentProblems(reports: adminState.attachments),
      BackgroundJob(.accepting) { await self.followGrant() },
      BackgroundJob(.accepting) { if let token = self.options.siteToken { await self.joinSite(by: token) } },
      lastKnown,
      BackgroundJob(.accepting) { await self.dropLeftovers() },
      StartupLog(
        cluster: cluster, log: log, reasonsNotReady: { await self.reasonsNotReady }, isStopping: { await self.isStopping }),
      SettingsProposer(cluster: cluster, file: file, storage: parts.storage, log: log),
      AuthorityLimit(cluster: cluster, access: access),
      services.deadNodeRemoval(fileSettings: file.settings) { [log] in log.warning($0) },
      services.formerVoterRemoval,
      MigrationProblems(cluster: cluster, confinement: features.confinement, kubernetes: kubernetes),
      reachability,
      BackgroundJob(.established) { await KnownMembers(of: self.node, in: self.file)?.follow(self.cluster, self.log) },
    ]
  }

  nonisolated var metricsPage: MetricsPage {
    MetricsPage(
      parts: parts, cluster: cluster, proxy: proxy, families: { await self.metricFamilies() },
      applications: { [self] in await applicationMetrics.read(workloads, snapshots, on: loop) })
  }

  private nonisolated func metricFamilies() async -> [MetricFamily] {
    await NodeMetrics(
      parts: parts, cluster: cluster, system: system, proxy: proxy, snapshots: snapshots, features: features,
      ownTraffic: ownTraffic,
      adminState: adminState, components: components.all, reportedProblems: reportedProblems, isReporter: isReporter,
      isReady: reasonsNotReady.isEmpty
    ).families()
  }

  private var maintenanceController: MaintenanceController {
    let isInstalled = file.path == InstalledNode.clusterFile
    return MaintenanceController(
      cluster: access, hasBegun: { isInstalled && fileExists(InstalledNode.maintenanceFile) },
      publish: { [cluster] in try await cluster.publish(opaque: $0) })
  }

  private var trialParticipant: TrialParticipant {
    TrialParticipant(
      cluster: access, snapshots: snapshots, traffic: ownTraffic, trouble: { [weak self] in await self?.reasonsNotReady.first },
      follow: { [documents] in await documents.followKeySetsAndModules() })
  }

  private var reportTrial: TrialController.Report {
    { [log, audit = parts.audit] status, promotion in
      if promotion == nil { log.warning(status.sentence) } else { log.info(status.sentence) }
      let tellAuthor: @Sendable (inout AuditLine) -> Void = { $0.add("reported_user", status.author) }
      audit?.note(promotion == nil ? "drop" : "promote", of: status, tellAuthor)
      if let promotion { audit?.note(promotion.change, promotion.reply, tellAuthor) }
    }
  }

  private var releaseController: ReleaseController {
    ReleaseController(
      cluster: access, local: features.releases, refreshSnapshot: { [snapshots] in await snapshots.refresh() },
      collectCounts: { [proxy, ownTraffic] in
        await proxy.countUnansweredForReleases()
        await ownTraffic.catchUp()
      },
      errors: { [adminState] in await adminState.activeErrors() },
      report: { [log, audit = parts.audit] record, revision in
        log.info(record.sentence)
        audit?.note(record, revision: revision) { _ in }
      })
  }

  private var addressController: VIPController {
    let surroundings = VIPController.Surroundings(
      hook: file.addressHook.map { file.resolved($0) }, reasonNotReady: { [weak self] in await self?.reasonsNotReady.first },
      publish: { [cluster] vipClaims in cluster.assumeIsolated { (try? $0.publish(addresses: vipClaims)) != nil } },
      askWorkers: { [proxy] in proxy.afterEachWorkersTurn($0) }, tell: { [log] in log.note($0) },
      acquired: { [ownTraffic, clock = parts.clock, name = node.name] address, claim, reason in
        let event = ClusterEvent.role(address, to: name.string, epoch: claim, because: reason, at: clock.milliseconds())
        Task { await ownTraffic.note([event]) }
      })
    return VIPController(cluster: access, addresses: features.gatewayVIPs, loop: loop, in: surroundings)
  }
}
