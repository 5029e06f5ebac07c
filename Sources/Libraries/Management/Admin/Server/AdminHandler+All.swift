import AdminProtocol
import FeatureSupport
import Glibc
import HTTPCodec
import HTTPServer
import MeshActors
import Networking
import ReleaseControl
import TrialControl

extension AdminHandler where Node == NodeServices {
  /// One handler for each route of `AdminAPI`, except those that a `NodeFeature` answers.
  static let all: [AdminHandler] = [status, configuration, requests, workloads, membership, process].flatMap(\.self)

  private static let status: [AdminHandler] = [
    AdminHandler(AdminAPI.status) { await $0.node.clusterStatus.status() },
    AdminHandler(AdminAPI.members) { try await $0.node.clusterStatus.members(MemberPage($0.query)) },
    AdminHandler(AdminAPI.roles) { await $0.node.roleDirectory.roles(withMoves: $0.query["moves"] == "true") },
    AdminHandler(AdminAPI.actors) { try await $0.node.actorDirectory.actors(of: $0.query["node"]) },
    AdminHandler(AdminAPI.certificates) { await $0.node.clusterStatus.certificates() },
    AdminHandler(AdminAPI.orderedCertificates) { $0.node.certificateReports.all }.afterCatchUp(),
    AdminHandler(AdminAPI.certificateFiles) { try CertificateFiles(of: $1.name, in: $0.node.cluster) }
      .audited(as: "export-certificate"),
    AdminHandler(AdminAPI.traffic) { await $0.node.trafficSummary.traffic() },
    AdminHandler(raw: AdminAPI.evidence) { try await $0.node.evidenceReader.evidence() },
    AdminHandler(AdminAPI.reachability) { await $0.node.control.surveyReachability() },
    AdminHandler(AdminAPI.portSurvey) {
      try await PortSurvey.all(of: $0.query["ports"] ?? "", in: $0.node.cluster, using: $0.node.system)
    },
    AdminHandler(AdminAPI.diagnosis) { try await $0.node.nodeReport.diagnosis($0.query) },
  ]

  private static let configuration: [AdminHandler] = [
    AdminHandler(raw: AdminAPI.objects) { call in
      let body = StoredObjectInfo.json(try await call.node.configurationReader.objects(call.query))
      return HTTPResponse(status: 200, headers: [HTTPField("content-type", "application/json")], body: body)
    }.afterCatchUp(),
    AdminHandler(raw: AdminAPI.export) { try await $0.node.configurationReader.export($0.query) }.afterCatchUp(),
    AdminHandler(streaming: AdminAPI.watch) { try $0.node.objectWatch.watch($0.query, on: $0.exchange) },
    AdminHandler(AdminAPI.history) { await $0.node.timedHistory.revisions() }.afterCatchUp(),
    AdminHandler(AdminAPI.live) { try await $0.node.analysisSource.live($0.query) }.afterCatchUp(),
    AdminHandler(raw: AdminAPI.backup) { try await $0.node.backupReader.backup($0.query, for: $0.client) },
    AdminHandler(AdminAPI.apply) { try await $0.node.configurationChanges(for: $0.client).apply($1) }
      .onlyControlNodes(may: "change the configuration"),
    AdminHandler(AdminAPI.delete) { try await $0.node.configurationChanges(for: $0.client).delete($1) }
      .onlyControlNodes(may: "change the configuration"),
    AdminHandler(AdminAPI.rollback) { try await $0.node.configurationChanges(for: $0.client).rollback($1) }
      .onlyControlNodes(may: "change the configuration"),
    AdminHandler(AdminAPI.trials) { await $0.node.trialHandlers(for: nil).list($0.query) },
    AdminHandler(AdminAPI.beginTrial) { try await $0.node.trialHandlers(for: $0.client).begin($1) }
      .onlyControlNodes(may: "change the configuration"),
    AdminHandler(AdminAPI.abortTrial) { try await $0.node.trialHandlers(for: $0.client).abort() }
      .onlyControlNodes(may: "abort a trial"),
    AdminHandler(AdminAPI.releases) { await $0.node.releases(for: nil).list($0.query) }.afterCatchUp(),
    AdminHandler(AdminAPI.startRelease) { try await $0.node.releases(for: $0.client).start($1) },
    AdminHandler(AdminAPI.promoteRelease) { try await $0.node.releases(for: $0.client).end($1, isPromoted: true) },
    AdminHandler(AdminAPI.abortRelease) { try await $0.node.releases(for: $0.client).end($1, isPromoted: false) },
  ]

  private static let requests: [AdminHandler] = [
    AdminHandler(AdminAPI.listenerConfig) { try await $0.node.proxyConfigDump.listenerConfig() },
    AdminHandler(AdminAPI.routeConfig) { try await $0.node.proxyConfigDump.routeConfig() },
    AdminHandler(AdminAPI.clusterConfig) { try await $0.node.proxyConfigDump.clusterConfig() },
    AdminHandler(AdminAPI.endpointConfig) { try await $0.node.proxyConfigDump.endpointConfig() },
    AdminHandler(AdminAPI.describe) { try await $0.node.objectDescriber.describe($0.query) }.afterCatchUp(),
    AdminHandler(AdminAPI.explain) { try await $0.node.requestExplainer.explain($1) },
    AdminHandler(AdminAPI.pastRequest) { try await $0.node.requestSearch.pastRequest($0.query) },
    AdminHandler(AdminAPI.latestRequests) { try await $0.node.requestSearch.latestRequests($0.query) },
    AdminHandler(streaming: AdminAPI.tap) { try $0.node.requestTap.tap($0.query, on: $0.exchange) },
    AdminHandler(AdminAPI.liftObstacles) { $0.node.features.guards.liftObstacles }.afterCatchUp(),
    AdminHandler(AdminAPI.suggestPolicies) { try await $0.node.policyAdvisor.suggestion($0.query) },
    AdminHandler(AdminAPI.checkPolicies) { try await $0.node.policyAdvisor.checkPolicies($1) },
    AdminHandler(AdminAPI.allow) { try await $0.node.callerAdmission(for: $0.client).allow($1) }.afterCatchUp()
      .onlyControlNodes(may: "change the configuration"),
  ]

  private static let workloads: [AdminHandler] = [
    AdminHandler(AdminAPI.services) { await $0.node.serviceDirectory.services(seenFrom: $0.query["from"]) },
    AdminHandler(AdminAPI.workloads) { call in
      let workloads = call.node.serviceDirectory.workloads()
      return call.query["reasons"] == "true" ? await call.node.healthFailures.addingReasons(to: workloads) : workloads
    },
    AdminHandler(AdminAPI.absentServices) { try await $0.node.absentServices.list() },
    AdminHandler(AdminAPI.forgetService) { try await $0.node.absentServices.forget($1) }.audited(as: "forget-service")
      .onlyControlNodes(may: "forget a service"),
    AdminHandler(streaming: AdminAPI.register) {
      try await $0.node.workloadRegistrar(for: $0.grantee).register($0.request, $0.exchange)
    },
    AdminHandler(AdminAPI.accountFacts) {
      await $0.node.defaultAccounts.facts(of: $0.query["namespace"] ?? "default", group: $0.query["group"], for: $0.grantee)
    }.afterCatchUp(),
    AdminHandler(AdminAPI.accountChanges) { await $0.node.defaultAccounts.changes() },
    AdminHandler(AdminAPI.withdraw) { try await $0.node.workloadRegistrar(for: $0.grantee).withdraw($1) },
    AdminHandler(AdminAPI.updateWorkload) {
      try await $0.node.workloadRegistrar(for: nil).update($1, from: $0.exchange.peer)
    },
    AdminHandler(AdminAPI.reportAttachment) { call, report in
      call.node.state.attachments.take(report, at: EventLoop.monotonicNow())
      return ["message": "noted"]
    },
    AdminHandler(streaming: AdminAPI.restrictions) {
      try $0.node.workloadRegistrar(for: nil).watchRestrictions(of: $0.request.decodedJSON(), on: $0.exchange)
    },
    AdminHandler(AdminAPI.detach) { try await $0.node.workloadRegistrar(for: nil).detach($1) },
    AdminHandler(AdminAPI.probeGateway) { await $0.node.gatewayProbe.everywhere($1) },
    AdminHandler(AdminAPI.previewGateways) { try await $0.node.gatewayPreview.answer($1) },
    AdminHandler(AdminAPI.gateways) { $0.node.gatewayDirectory.list() },
    AdminHandler(AdminAPI.addGateway) { try await $0.node.gatewayDirectory.add($1) }.audited(as: "add-gateway"),
    AdminHandler(AdminAPI.removeGateway) { try await $0.node.gatewayDirectory.remove($1) }.audited(as: "remove-gateway"),
    AdminHandler(AdminAPI.workloadCredentials) {
      try await $0.node.workloadRegistrar(for: $0.grantee).credentials(for: $0.exchange.peer)
    },
  ]

  private static let membership: [AdminHandler] = [
    AdminHandler(AdminAPI.renameDomain) { try await $0.node.domainRenaming.rename($1) }.audited(as: "rename-domain")
      .onlyControlNodes(may: "change the cluster's trust domain"),
    AdminHandler(AdminAPI.tokens) { $0.node.joinTokens.tokens() },
    AdminHandler(AdminAPI.createToken) { try await $0.node.joinTokens.createToken($1) }.audited(as: "create-token")
      .onlyControlNodes(may: "make join tokens"),
    AdminHandler(AdminAPI.createWorkerToken) { try await $0.node.joinTokens.createWorkerToken($1) }
      .audited(as: "create-token")
      .onlyControlNodes(may: "make join tokens"),
    AdminHandler(AdminAPI.grant) { try await $0.node.workerNodes.changeGrant($1) }.audited(as: "grant")
      .onlyControlNodes(may: "change grants"),
    AdminHandler(AdminAPI.revokeToken) { try await $0.node.joinTokens.revokeToken($1) }.audited(as: "revoke-token")
      .onlyControlNodes(may: "revoke join tokens"),
    AdminHandler(AdminAPI.drain) { try await $0.node.nodeMembership.drain($1, isDraining: true) }.audited(as: "drain"),
    AdminHandler(AdminAPI.undrain) { try await $0.node.nodeMembership.drain($1, isDraining: false) }
      .audited(as: "undrain")
      .onlyControlNodes(may: "end a drain"),
    AdminHandler(AdminAPI.leave) { try await $0.node.departure.run() }.audited(as: "leave")
      .followed { await $0.control.leaveForGood() },
    AdminHandler(AdminAPI.forget) { try await $0.node.nodeMembership.forget($1) }.audited(as: "forget")
      .onlyControlNodes(may: "forget nodes"),
    AdminHandler(AdminAPI.transferRole) { try await $0.node.nodeMembership.transferRole($1) }
      .audited(as: "transfer-role")
      .onlyControlNodes(may: "move roles"),
    AdminHandler(AdminAPI.rotateGossipKey) { try await $0.node.gossipKeys.rotate() }.audited(as: "rotate-gossip-key")
      .onlyControlNodes(may: "change the cluster's keys"),
    AdminHandler(AdminAPI.rotateJoinSecret) { try await $0.node.joinSecretRotation.rotate() }
      .audited(as: "rotate-join-secret")
      .onlyControlNodes(may: "change the cluster's keys"),
    AdminHandler(AdminAPI.authority) { $0.node.caSelection(for: nil).authority() },
    AdminHandler(AdminAPI.useAuthority) { try await $0.node.caSelection(for: $0.client).useAuthority($1) }
      .audited(as: "change-authority")
      .onlyControlNodes(may: "change the cluster's CA"),
    AdminHandler(AdminAPI.revokePermission) { try await $0.node.permissionRevocation.revoke($1) }
      .audited(as: "revoke-permission")
      .onlyControlNodes(may: "revoke permissions"),
  ]

  private static let process: [AdminHandler] = [
    AdminHandler(AdminAPI.version) { $0.node.settings.version },
    AdminHandler(AdminAPI.process) { NodeProcessInfo(process: getpid(), resuming: await $0.node.control.isResuming) },
    AdminHandler(AdminAPI.reload) { call, request in
      let successor = try await call.node.control.prepareReload(drainSeconds: request.drainSeconds)
      return ReloadReply(previousProcess: getpid(), process: successor)
    }.followed { await $0.control.beginReload() },
    AdminHandler(AdminAPI.followReload) { try await $0.node.replacedProcessFeed.answer($1, from: $0.exchange.peer) },
    AdminHandler(AdminAPI.openDashboard) {
      try $0.node.dashboardServer.access(for: $0.client, isReadOnly: !$0.permissions.contains(.administer))
    },
    AdminHandler(AdminAPI.kubernetesAccess) { try await $0.node.kubernetesCredentials(for: $0.client).grant($1) }
      .onlyControlNodes(may: "give access to the Kubernetes API"),
    AdminHandler(AdminAPI.kubeconfigs) { $0.node.kubeconfigs.list() }.afterCatchUp(),
    AdminHandler(AdminAPI.revokeKubeconfig) { try await $0.node.kubeconfigs.revoke($1) }
      .audited(as: "revoke-kubeconfig"),
    AdminHandler(AdminAPI.releaseNamespace) { try await $0.node.kubeconfigs.release($1) }
      .audited(as: "release-namespace"),
    AdminHandler(AdminAPI.closeKubernetes) { try await $0.node.kubernetesCredentials(for: nil).closeAPI() },
  ]
}
