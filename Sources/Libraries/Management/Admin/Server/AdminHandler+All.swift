import AdminProtocol
import FeatureSupport
import Glibc
import HTTPCodec
import HTTPServer
import MeshActors
import Networking

extension AdminHandler where Node == NodeServices {
  /// One handler for each route of `AdminAPI`, except those that a `NodeFeature` answers.
  static let all: [AdminHandler] = [status, configuration, requests, workloads, membership, process].flatMap(\.self)

  private static let status: [AdminHandler] = [
    AdminHandler(AdminAPI.status) { await ClusterStatus(node: $0.node).status() },
    AdminHandler(AdminAPI.members) { try await ClusterStatus(node: $0.node).members(MemberPage($0.query)) },
    AdminHandler(AdminAPI.roles) { await RoleDirectory(node: $0.node).roles(withMoves: $0.query["moves"] == "true") },
    AdminHandler(AdminAPI.actors) { try await ActorDirectory(node: $0.node).actors(of: $0.query["node"]) },
    AdminHandler(AdminAPI.certificates) { await ClusterStatus(node: $0.node).certificates() },
    AdminHandler(AdminAPI.orderedCertificates) { $0.node.certificateReports.all }.afterCatchUp(),
    AdminHandler(AdminAPI.certificateFiles) { try CertificateFiles(of: $1.name, at: $0.node) }.audited(
      as: "export-certificate"),
    AdminHandler(AdminAPI.traffic) { await TrafficSummary(node: $0.node).traffic() },
    AdminHandler(raw: AdminAPI.evidence) { try await EvidenceReader(node: $0.node).evidence() },
    AdminHandler(AdminAPI.reachability) { await $0.node.control.surveyReachability() },
    AdminHandler(AdminAPI.portSurvey) { try await PortSurvey.all(of: $0.query["ports"] ?? "", at: $0.node) },
    AdminHandler(AdminAPI.diagnosis) { try await NodeReport(node: $0.node).diagnosis($0.query) },
  ]

  private static let configuration: [AdminHandler] = [
    AdminHandler(raw: AdminAPI.objects) { call in
      let body = StoredObjectInfo.json(try await ConfigurationReader(node: call.node).objects(call.query))
      return HTTPResponse(status: 200, headers: [HTTPField("content-type", "application/json")], body: body)
    }.afterCatchUp(),
    AdminHandler(raw: AdminAPI.export) { try await ConfigurationReader(node: $0.node).export($0.query) }.afterCatchUp(),
    AdminHandler(streaming: AdminAPI.watch) { try ObjectWatch(node: $0.node).watch($0.query, on: $0.exchange) },
    AdminHandler(AdminAPI.history) { await TimedHistory(node: $0.node).revisions() }.afterCatchUp(),
    AdminHandler(AdminAPI.live) { try await AnalysisSource(node: $0.node).live($0.query) }.afterCatchUp(),
    AdminHandler(raw: AdminAPI.backup) { try await BackupReader(node: $0.node).backup($0.query, for: $0.client) },
    AdminHandler(AdminAPI.apply) { try await ConfigurationChanges(node: $0.node, client: $0.client).apply($1) }
      .onlyControlNodes(may: "change the configuration"),
    AdminHandler(AdminAPI.delete) { try await ConfigurationChanges(node: $0.node, client: $0.client).delete($1) }
      .onlyControlNodes(may: "change the configuration"),
    AdminHandler(AdminAPI.rollback) { try await ConfigurationChanges(node: $0.node, client: $0.client).rollback($1) }
      .onlyControlNodes(may: "change the configuration"),
    AdminHandler(AdminAPI.trials) { await TrialHandlers(node: $0.node).list($0.query) },
    AdminHandler(AdminAPI.beginTrial) { try await TrialHandlers(node: $0.node, client: $0.client).begin($1) }
      .onlyControlNodes(may: "change the configuration"),
    AdminHandler(AdminAPI.abortTrial) { try await TrialHandlers(node: $0.node, client: $0.client).abort() }
      .onlyControlNodes(may: "abort a trial"),
    AdminHandler(AdminAPI.releases) { await Releases(node: $0.node, client: nil).list($0.query) }.afterCatchUp(),
    AdminHandler(AdminAPI.startRelease) { try await Releases(node: $0.node, client: $0.client).start($1) },
    AdminHandler(AdminAPI.promoteRelease) { try await Releases(node: $0.node, client: $0.client).end($1, isPromoted: true) },
    AdminHandler(AdminAPI.abortRelease) { try await Releases(node: $0.node, client: $0.client).end($1, isPromoted: false) },
  ]

  private static let requests: [AdminHandler] = [
    AdminHandler(AdminAPI.listenerConfig) { try await ProxyConfigDump(node: $0.node).listenerConfig() },
    AdminHandler(AdminAPI.routeConfig) { try await ProxyConfigDump(node: $0.node).routeConfig() },
    AdminHandler(AdminAPI.clusterConfig) { try await ProxyConfigDump(node: $0.node).clusterConfig() },
    AdminHandler(AdminAPI.endpointConfig) { try await ProxyConfigDump(node: $0.node).endpointConfig() },
    AdminHandler(AdminAPI.describe) { try await ObjectDescriber(node: $0.node).describe($0.query) }.afterCatchUp(),
    AdminHandler(AdminAPI.explain) { try await RequestExplainer(node: $0.node).explain($1) },
    AdminHandler(AdminAPI.pastRequest) { try await RequestSearch(node: $0.node).pastRequest($0.query) },
    AdminHandler(AdminAPI.latestRequests) { try await RequestSearch(node: $0.node).latestRequests($0.query) },
    AdminHandler(streaming: AdminAPI.tap) { try RequestTap(node: $0.node).tap($0.query, on: $0.exchange) },
    AdminHandler(AdminAPI.liftObstacles) { $0.node.features.guards.liftObstacles }.afterCatchUp(),
    AdminHandler(AdminAPI.suggestPolicies) { try await PolicyAdvisor(node: $0.node).suggestion($0.query) },
    AdminHandler(AdminAPI.checkPolicies) { try await PolicyAdvisor(node: $0.node).checkPolicies($1) },
    AdminHandler(AdminAPI.allow) { try await CallerAdmission(node: $0.node, client: $0.client).allow($1) }.afterCatchUp()
      .onlyControlNodes(may: "change the configuration"),
  ]

  private static let workloads: [AdminHandler] = [
    AdminHandler(AdminAPI.services) { await ServiceDirectory(node: $0.node).services(seenFrom: $0.query["from"]) },
    AdminHandler(AdminAPI.workloads) { call in
      let workloads = ServiceDirectory(node: call.node).workloads()
      return call.query["reasons"] == "true" ? await HealthFailures(node: call.node).addingReasons(to: workloads) : workloads
    },
    AdminHandler(AdminAPI.absentServices) { try await AbsentServices(node: $0.node).list() },
    AdminHandler(AdminAPI.forgetService) { try await AbsentServices(node: $0.node).forget($1) }.audited(as: "forget-service")
      .onlyControlNodes(may: "forget a service"),
    AdminHandler(streaming: AdminAPI.register) {
      try await WorkloadRegistrar(node: $0.node, grantee: $0.grantee).register($0.request, $0.exchange)
    },
    AdminHandler(AdminAPI.withdraw) { try await WorkloadRegistrar(node: $0.node, grantee: $0.grantee).withdraw($1) },
    AdminHandler(AdminAPI.updateWorkload) {
      try await WorkloadRegistrar(node: $0.node, grantee: nil).update($1, from: $0.exchange.peer)
    },
    AdminHandler(AdminAPI.reportAttachment) { call, report in
      call.node.state.attachments.take(report, at: EventLoop.monotonicNow())
      return ["message": "noted"]
    },
    AdminHandler(AdminAPI.detach) { try await WorkloadRegistrar(node: $0.node, grantee: nil).detach($1) },
    AdminHandler(AdminAPI.probeGateway) { await GatewayProbe(node: $0.node).everywhere($1) },
    AdminHandler(AdminAPI.previewGateways) { try await GatewayPreview(node: $0.node).answer($1) },
    AdminHandler(AdminAPI.gateways) { GatewayDirectory(node: $0.node).list() },
    AdminHandler(AdminAPI.addGateway) { try await GatewayDirectory(node: $0.node).add($1) }.audited(as: "add-gateway"),
    AdminHandler(AdminAPI.removeGateway) { try await GatewayDirectory(node: $0.node).remove($1) }.audited(as: "remove-gateway"),
    AdminHandler(AdminAPI.workloadCredentials) {
      try await WorkloadRegistrar(node: $0.node, grantee: $0.grantee).credentials(for: $0.exchange.peer)
    },
  ]

  private static let membership: [AdminHandler] = [
    AdminHandler(AdminAPI.renameDomain) { try await DomainRenaming(node: $0.node).rename($1) }.audited(as: "rename-domain")
      .onlyControlNodes(may: "change the cluster's trust domain"),
    AdminHandler(AdminAPI.tokens) { JoinTokens(node: $0.node).tokens() },
    AdminHandler(AdminAPI.createToken) { try await JoinTokens(node: $0.node).createToken($1) }.audited(as: "create-token")
      .onlyControlNodes(may: "make join tokens"),
    AdminHandler(AdminAPI.createWorkerToken) { try await JoinTokens(node: $0.node).createWorkerToken($1) }
      .audited(as: "create-token")
      .onlyControlNodes(may: "make join tokens"),
    AdminHandler(AdminAPI.grant) { try await WorkerNodes(node: $0.node).changeGrant($1) }.audited(as: "grant")
      .onlyControlNodes(may: "change grants"),
    AdminHandler(AdminAPI.revokeToken) { try await JoinTokens(node: $0.node).revokeToken($1) }.audited(as: "revoke-token")
      .onlyControlNodes(may: "revoke join tokens"),
    AdminHandler(AdminAPI.drain) { try await NodeMembership(node: $0.node).drain($1, isDraining: true) }.audited(as: "drain"),
    AdminHandler(AdminAPI.undrain) { try await NodeMembership(node: $0.node).drain($1, isDraining: false) }
      .audited(as: "undrain")
      .onlyControlNodes(may: "end a drain"),
    AdminHandler(AdminAPI.leave) { try await Departure(node: $0.node).run() }.audited(as: "leave")
      .followed { await $0.control.leaveForGood() },
    AdminHandler(AdminAPI.forget) { try await NodeMembership(node: $0.node).forget($1) }.audited(as: "forget")
      .onlyControlNodes(may: "forget nodes"),
    AdminHandler(AdminAPI.transferRole) { try await NodeMembership(node: $0.node).transferRole($1) }
      .audited(as: "transfer-role")
      .onlyControlNodes(may: "move roles"),
    AdminHandler(AdminAPI.rotateGossipKey) { try await GossipKeys(node: $0.node).rotate() }.audited(as: "rotate-gossip-key")
      .onlyControlNodes(may: "change the cluster's keys"),
    AdminHandler(AdminAPI.rotateJoinSecret) { try await JoinSecretRotation(node: $0.node).rotate() }
      .audited(as: "rotate-join-secret")
      .onlyControlNodes(may: "change the cluster's keys"),
    AdminHandler(AdminAPI.authority) { CASelection(node: $0.node, client: nil).authority() },
    AdminHandler(AdminAPI.useAuthority) { try await CASelection(node: $0.node, client: $0.client).useAuthority($1) }
      .audited(as: "change-authority")
      .onlyControlNodes(may: "change the cluster's CA"),
    AdminHandler(AdminAPI.hardening) { await ClusterHardening(node: $0.node).report($0.query) }.afterCatchUp(),
    AdminHandler(AdminAPI.harden) { try await ClusterHardening(node: $0.node).set(hardened: true) }.audited(as: "harden"),
    AdminHandler(AdminAPI.undoHardening) { try await ClusterHardening(node: $0.node).set(hardened: false) }
      .audited(as: "undo-hardening"),
  ]

  private static let process: [AdminHandler] = [
    AdminHandler(AdminAPI.version) { $0.node.settings.version },
    AdminHandler(AdminAPI.process) { NodeProcessInfo(process: getpid(), resuming: await $0.node.control.isResuming) },
    AdminHandler(AdminAPI.reload) { call, request in
      let successor = try await call.node.control.prepareReload(drainSeconds: request.drainSeconds)
      return ReloadReply(previousProcess: getpid(), process: successor, keepsConnections: true)
    }.followed { await $0.control.beginReload() },
    AdminHandler(AdminAPI.followReload) { try await ReplacedProcessFeed(node: $0.node).answer($1, from: $0.exchange.peer) },
    AdminHandler(AdminAPI.openDashboard) {
      try DashboardServer(node: $0.node).access(for: $0.client, isReadOnly: !$0.permissions.contains(.administer))
    },
    AdminHandler(AdminAPI.kubernetesAccess) { try await KubernetesCredentials(node: $0.node, client: $0.client).grant($1) }
      .onlyControlNodes(may: "give access to the Kubernetes API"),
    AdminHandler(AdminAPI.kubeconfigs) { Kubeconfigs(node: $0.node).list() }.afterCatchUp(),
    AdminHandler(AdminAPI.revokeKubeconfig) { try await Kubeconfigs(node: $0.node).revoke($1) }.audited(
      as: "revoke-kubeconfig"),
    AdminHandler(AdminAPI.releaseNamespace) { try await Kubeconfigs(node: $0.node).release($1) }.audited(
      as: "release-namespace"),
    AdminHandler(AdminAPI.closeKubernetes) { try await KubernetesCredentials(node: $0.node, client: nil).closeAPI() },
  ]
}
