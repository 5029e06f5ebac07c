import Cluster
import Consensus
import FeatureSupport
import MeshActors
import Networking
import Primitives
import Proxy
import ReleaseControl
import SnapshotModel
import TrialControl

// Makes each handler from the parts of the node that it uses, and from the handlers that it calls.
extension NodeServices {
  // MARK: Configuration

  var analysisSource: AnalysisSource {
    AnalysisSource(
      cluster: cluster, settings: settings, snapshots: snapshots, tlsFiles: proxy.tlsFiles, features: features, clock: clock,
      configurationReader: configurationReader, nodeInspection: nodeInspection, teamNamespaces: teamNamespaces)
  }

  var backupReader: BackupReader {
    BackupReader(cluster: cluster, settings: settings, configurationClient: configuration, clock: clock, audit: audit)
  }

  func configurationChanges(for client: AuditedClient?) -> ConfigurationChanges {
    ConfigurationChanges(
      cluster: cluster, snapshots: snapshots, configurationClient: configuration, propagation: serving, audit: audit,
      policyAdvisor: policyAdvisor, client: client)
  }

  var configurationReader: ConfigurationReader {
    ConfigurationReader(
      cluster: cluster, settings: settings, snapshots: snapshots, features: features, configurationClient: configuration,
      gatewayConditions: state.gatewayConditions, clock: clock)
  }

  var objectWatch: ObjectWatch {
    ObjectWatch(cluster: cluster, catchingUp: catchingUp, configurationReader: configurationReader)
  }

  // MARK: Dashboard

  func changesPanel(for client: AuditedClient?) -> ChangesPanel {
    ChangesPanel(cluster: cluster, changes: configurationChanges(for: client))
  }

  var configurationPanel: ConfigurationPanel {
    ConfigurationPanel(
      cluster: cluster, configurationReader: configurationReader, configurationReviewer: configurationReviewer,
      recentPanel: recentPanel)
  }

  var configurationReviewer: ConfigurationReviewer {
    ConfigurationReviewer(review: state.dashboard.review, proxy: proxy, clock: clock, analysisSource: analysisSource)
  }

  package var dashboardServer: DashboardServer {
    DashboardServer(
      settings: settings, dashboard: state.dashboard, dashboardRoutes: { DashboardRoutes(node: self, viewer: $0) })
  }

  var explainPanel: ExplainPanel { ExplainPanel(nodeName: name, snapshots: snapshots, requestExplainer: requestExplainer) }

  var gatewaysPanel: GatewaysPanel {
    GatewaysPanel(cluster: cluster, proxy: proxy, snapshots: snapshots, gatewayVIPs: features.gatewayVIPs, clock: clock)
  }

  var mapPanel: MapPanel {
    MapPanel(cluster: cluster, settings: settings, overviewCache: state.overview, trialNotes: trialNotes)
  }

  var nodesPanel: NodesPanel { NodesPanel(node: self) }

  var recentPanel: RecentPanel { RecentPanel(meshTraffic: state.meshTraffic, overviewCache: state.overview, clock: clock) }

  var requestsPanel: RequestsPanel { RequestsPanel(requestSearch: requestSearch) }

  var servicePanel: ServicePanel {
    ServicePanel(
      cluster: cluster, proxy: proxy, snapshots: snapshots, meshTraffic: state.meshTraffic, overviewCache: state.overview,
      clock: clock, releases: releases(for: nil), requestsPanel: requestsPanel)
  }

  // MARK: Describe

  var objectDescriber: ObjectDescriber {
    ObjectDescriber(
      cluster: cluster, snapshots: snapshots, overviewCache: state.overview, healthFailures: healthFailures,
      policyDescriber: policyDescriber, serviceDirectory: serviceDirectory)
  }

  var policyDescriber: PolicyDescriber { PolicyDescriber(cluster: cluster, system: system) }

  var proxyConfigDump: ProxyConfigDump { ProxyConfigDump(settings: settings, snapshots: snapshots) }

  // MARK: Diagnosis

  package var inspectionAnswers: InspectionAnswers {
    InspectionAnswers(
      nodeName: name, snapshots: snapshots, actorDirectory: actorDirectory, gatewayProbe: gatewayProbe,
      healthFailures: healthFailures, nodeInspection: nodeInspection,
      requestExplainer: requestExplainer)
  }

  var nodeInspection: NodeInspection { NodeInspection(cluster: cluster, system: system, snapshots: snapshots) }

  package var nodeReport: NodeReport { NodeReport(node: self) }

  // MARK: Explain

  var connectionExplainer: ConnectionExplainer {
    ConnectionExplainer(
      settings: settings, snapshots: snapshots, outboundExplainer: { self.outboundExplainer(from: $0, in: $1) },
      callerPrincipals: callerPrincipals, requestExplainer: requestExplainer)
  }

  var explainLookup: ExplainLookup { ExplainLookup(proxy: proxy) }

  func outboundExplainer(from sender: LocalWorkload, in snapshot: MeshSnapshot) -> OutboundExplainer {
    OutboundExplainer(nodeName: name, snapshots: snapshots, explainLookup: explainLookup, sender: sender, snapshot: snapshot)
  }

  var rateLimitExplainer: RateLimitExplainer { RateLimitExplainer(cluster: cluster, proxy: proxy, snapshots: snapshots) }

  var requestExplainer: RequestExplainer { RequestExplainer(node: self) }

  // MARK: Gateways

  var gatewayDirectory: GatewayDirectory {
    GatewayDirectory(
      cluster: cluster, settings: settings, snapshots: snapshots, localWorkloads: workloads, localGateways: gateways,
      dedications: DedicationChanges(cluster: cluster, configurationClient: configuration))
  }

  var gatewayPreview: GatewayPreview { GatewayPreview(cluster: cluster, snapshots: snapshots) }

  var gatewayProbe: GatewayProbe { GatewayProbe(node: self) }

  // MARK: Kubernetes

  var kubeconfigs: Kubeconfigs {
    Kubeconfigs(cluster: cluster, configurationClient: configuration, clock: clock)
  }

  func kubernetesCredentials(for client: AuditedClient?) -> KubernetesCredentials {
    KubernetesCredentials(
      cluster: cluster, settings: settings, nodeCA: authority, clock: clock, audit: audit, nodeControl: control,
      kubeconfigs: kubeconfigs, teamNamespaces: teamNamespaces, client: client)
  }

  var teamNamespaces: TeamNamespaces { TeamNamespaces(cluster: cluster, settings: settings, confinement: features.confinement) }

  // MARK: Membership

  var permissionRevocation: PermissionRevocation { PermissionRevocation(cluster: cluster, configurationClient: configuration) }

  func caSelection(for client: AuditedClient?) -> CASelection {
    CASelection(cluster: cluster, nodeCA: authority, clock: clock, changes: configurationChanges(for: client))
  }

  package func deadNodeRemoval(fileSettings: ClusterSettings, report: @escaping @Sendable (String) -> Void) -> DeadNodeRemoval {
    DeadNodeRemoval(
      cluster: cluster, access: access, audit: audit, gossipKeys: gossipKeys, nodeMembership: nodeMembership,
      fileSettings: fileSettings, report: report)
  }

  var departure: Departure {
    Departure(
      cluster: cluster, nodeControl: control, voteHandover: { self.voteHandover(of: $0) }, nodeMembership: nodeMembership)
  }

  package var formerVoterRemoval: FormerVoterRemoval {
    FormerVoterRemoval(cluster: cluster, access: access, audit: audit, gossipKeys: gossipKeys, nodeMembership: nodeMembership)
  }

  var gossipKeys: GossipKeys { GossipKeys(cluster: cluster) }

  var joinSecretRotation: JoinSecretRotation {
    JoinSecretRotation(cluster: cluster, system: system, settings: settings, secretFiles: secretFiles, gossipKeys: gossipKeys)
  }

  var joinTokens: JoinTokens {
    JoinTokens(cluster: cluster, clock: clock, nodeControl: control, gossipKeys: gossipKeys, workerNodes: workerNodes)
  }

  var nodeMembership: NodeMembership {
    NodeMembership(
      cluster: cluster, otherSites: features.sites, gatewayVIPs: features.gatewayVIPs,
      voteHandover: { self.voteHandover(of: $0) }, gossipKeys: gossipKeys, joinSecretRotation: joinSecretRotation,
      joinTokens: joinTokens, serviceDirectory: serviceDirectory)
  }

  func voteHandover(of name: NodeName) -> VoteHandover {
    VoteHandover(cluster: cluster, system: system, clusterStatus: clusterStatus, name: name)
  }

  var workerNodes: WorkerNodes { WorkerNodes(cluster: cluster, clock: clock) }

  // MARK: Policies

  func callerAdmission(for client: AuditedClient?) -> CallerAdmission {
    CallerAdmission(
      cluster: cluster, settings: settings, snapshots: snapshots, callerPrincipals: callerPrincipals,
      policyAdvisor: policyAdvisor, changes: configurationChanges(for: client))
  }

  var callerPrincipals: CallerPrincipals { CallerPrincipals(snapshots: snapshots, otherSites: features.sites) }

  var policyAdvisor: PolicyAdvisor { PolicyAdvisor(cluster: cluster, system: system, settings: settings, snapshots: snapshots) }

  // MARK: Releases and trials

  func releases(for client: AuditedClient?) -> Releases {
    let changes = configurationChanges(for: client)
    return Releases(
      cluster: access, proxy: proxy, audit: audit, client: client, author: changes.author,
      errors: { [state] in await state.activeErrors() },
      apply: { try await changes.change($0, wait: true, milliseconds: $1) })
  }

  func trialHandlers(for client: AuditedClient?) -> TrialHandlers {
    let changes = configurationChanges(for: client)
    let planner = TrialPlanner(cluster: access, snapshots: snapshots, confinement: features.confinement)
    return TrialHandlers(
      cluster: access, configuration: configuration, propagation: serving, planner: planner, auditLog: audit, client: client,
      author: changes.author, submit: { try await changes.change($0, wait: false, milliseconds: $1, auditsDenial: $2) })
  }

  var trialNotes: TrialNotes { TrialNotes(cluster: access, snapshots: snapshots) }

  // MARK: Reload

  var replacedProcessFeed: ReplacedProcessFeed {
    ReplacedProcessFeed(
      cluster: cluster, settings: settings, snapshots: snapshots, replaced: features.replaced, ownTraffic: ownTraffic,
      nodeControl: control)
  }

  // MARK: Requests

  var requestSearch: RequestSearch { RequestSearch(fanOut: ProxyFanOut(cluster: cluster, system: system), clock: clock) }

  var requestTap: RequestTap { RequestTap(cluster: cluster, system: system) }

  // MARK: Sites

  var domainRenaming: DomainRenaming {
    DomainRenaming(
      cluster: cluster, snapshots: snapshots, otherSites: features.sites, configurationClient: configuration,
      nodeInspection: nodeInspection)
  }

  var siteExplainer: SiteExplainer { SiteExplainer(snapshots: snapshots, otherSites: features.sites, clock: clock) }

  // MARK: Status

  var actorDirectory: ActorDirectory { ActorDirectory(cluster: cluster, system: system, nodeInspection: nodeInspection) }

  var clusterStatus: ClusterStatus { ClusterStatus(node: self) }

  var evidenceReader: EvidenceReader { EvidenceReader(cluster: cluster, system: system, overviewCache: state.overview) }

  var roleDirectory: RoleDirectory { RoleDirectory(cluster: cluster, meshTraffic: state.meshTraffic) }

  var timedHistory: TimedHistory {
    TimedHistory(cluster: cluster, overviewCache: state.overview, clock: clock, configurationReader: configurationReader)
  }

  var trafficSummary: TrafficSummary {
    TrafficSummary(cluster: cluster, overviewCache: state.overview, configurationReviewer: configurationReviewer)
  }

  // MARK: Workloads

  var absentServices: AbsentServices { AbsentServices(cluster: cluster, snapshots: snapshots) }

  var defaultAccounts: DefaultAccounts {
    DefaultAccounts(cluster: cluster, settings: settings, snapshots: snapshots, localWorkloads: workloads)
  }

  var healthFailures: HealthFailures {
    HealthFailures(cluster: cluster, localWorkloads: workloads, nodeInspection: nodeInspection)
  }

  var serviceDirectory: ServiceDirectory { ServiceDirectory(cluster: cluster, snapshots: snapshots) }

  var startupBarrier: StartupBarrier {
    StartupBarrier(cluster: cluster, settings: settings, snapshots: snapshots, catchingUp: catchingUp, nodeControl: control)
  }

  func workloadRegistrar(for grantee: PeerCredentials?) -> WorkloadRegistrar { WorkloadRegistrar(node: self, grantee: grantee) }
}
