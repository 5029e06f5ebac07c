import Admin
import AdminProtocol
import Cluster
import Consensus
import Membership
import Networking
import NodeSetup

extension NodeRuntime: NodeControl {
  /// Computed on demand, since a stored value would create a retain cycle with the node.
  nonisolated var services: NodeServices {
    let settings = NodeSettings(
      name: node.name, cluster: file.cluster, hosts: node.hosts, address: node.address, secondAddress: node.secondAddress,
      ports: file.nodePorts, domain: file.domain, trustDomain: cluster.workloadDomains.current,
      isolatesTenants: file.configuration.isolatesTenants, clusterFilePath: file.path, joinSecretPath: file.joinSecretPath,
      users: parts.users, version: .current, startedAt: parts.startedAt)
    return NodeServices(
      settings: settings, cluster: cluster, access: access, system: system, links: links, proxy: proxy, snapshots: snapshots,
      workloads: workloads, gateways: gateways, configuration: configuration, serving: serving, features: features, xds: xds,
      ownTraffic: ownTraffic, authority: parts.authority, secretFiles: parts.secretFiles, catchingUp: catchingUp,
      clock: parts.clock,
      loop: loop, audit: parts.audit, state: adminState, control: self)
  }

  nonisolated var adminServer: AdminServer { AdminServer(node: services, features: nodeFeatures.all) }

  nonisolated var recentLog: String { log.latest }

  nonisolated func metricsText() async -> [UInt8] { await metricsPage.beginning() }

  nonisolated func surveyReachability() async -> ReachabilityInfo { await reachability.survey() }

  nonisolated func newToken(contacts: [Seed], decided: ClusterSettings) -> JoinTokenText {
    file.newToken(contacts: contacts, decided: decided)
  }

  /// Stores that the node has left for good. Without this mark, a supervisor such as systemd would bring the node back at once.
  func recordDeparture() async throws {
    let failure: (any Error)? = await withCheckedContinuation { done in
      parts.storage.set(StoredFact.departure, [1]) { done.resume(returning: $0) }
    }
    if let failure { throw AdminFailure(code: .unavailable, message: "the node cannot note that it has left: \(failure)") }
  }

  func leaveForGood() { askToLeave() }

  nonisolated func kubernetesAddress(opening: Bool) async throws -> SocketAddress? {
    try await opening ? kubernetes.open() : kubernetes.address
  }

  nonisolated func closeKubernetesAPI() async throws { try await kubernetes.switchOff() }
}
