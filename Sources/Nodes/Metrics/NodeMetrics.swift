import Admin
import Cluster
import Consensus
import FeatureSupport
import Membership
import MeshActors
import NodeSetup
import Primitives
import Problems
import Proxy
import Telemetry
import Transport

/// All metrics of a node: its own, and Istio's standard traffic metrics.
struct NodeMetrics {
  let parts: NodeParts
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let proxy: ProxyRuntime
  let snapshots: SnapshotPublisher
  let features: ServedFeatures
  let ownTraffic: TrafficRecorder
  let adminState: AdminState
  let components: [any NodeComponent]
  let reportedProblems: [Problem]
  let isReporter: Bool
  let isReady: Bool

  func families() async -> [MetricFamily] {
    let statistics = await proxy.statistics()
    var families =
      own(holding: await cluster.confirmedRoles()) + traffic(statistics) + host(isReady: isReady) + exports(statistics.exports)
    families += await [problems(), ownTraffic.refusalMetric(), udpPorts()] + gossip(cluster.gossipRefusals)
    families += ActorMetrics.families(of: system.servedCalls)
    for component in components { families += await component.metrics() }
    guard statistics.isKnown else { return families }
    let replaced = features.replaced.counters
    return families + (replaced.isEmpty ? statistics.metrics : MetricFamily.merged([statistics.metrics, replaced]))
  }

  /// Only one node exports the mesh-wide problems, since finding them means querying every node.
  private func problems() async -> MetricFamily {
    var gauge = ProblemsGauge()
    for problem in reportedProblems { gauge.add(problem, of: cluster.local.name.string) }
    if isReporter {
      for problem in await adminState.problemsOfNoNode() { gauge.add(problem) }
    }
    return gauge.family
  }

  /// The metrics of the node itself, as opposed to Istio's traffic metrics.
  private func own(holding roles: [Role]) -> [MetricFamily] {
    let view = cluster.view
    let alive = view.members.filter { $0.state == .alive }.count
    return [
      MetricFamily(\.istioBuild, [(["mesh-node", MeshVersion.version], 1)]),
      MetricFamily(
        \.meshMembers,
        MemberState.allCases.map { state in (["\(state)"], Double(view.members.filter { $0.state == state }.count)) }),
      MetricFamily(\.meshMembersAlive, value: Double(alive)),
      MetricFamily(\.meshRaftTerm, value: Double(view.raft.term.number)),
      MetricFamily(\.meshRaftCommitIndex, value: Double(view.raft.commitIndex.number)),
      MetricFamily(\.meshRaftIsLeader, value: view.raft.leader == parts.node.name ? 1 : 0),
      MetricFamily(\.meshRoleEpoch, Role.allCases.map { (["\($0)"], Double(view.control.roles[$0].epoch.number)) }),
      MetricFamily(\.meshRoleHeld, Role.allCases.map { (["\($0)"], roles.contains($0) ? 1 : 0) }),
      MetricFamily(\.meshConfigurationRevision, value: Double(view.control.revision.number)),
      counter(\.meshLogLinesDroppedTotal, LogOutput.droppedLines),
      counter(\.meshAuditLinesTotal, parts.audit?.output.counts.written ?? 0),
      counter(\.meshAuditLinesDroppedTotal, parts.audit?.output.counts.dropped ?? 0),
      MetricFamily(
        \.meshActsDeniedTotal,
        series: parts.denials.counts.map { MetricSeries(labelValues: [$0.asker], value: .number(Double($0.count))) }),
    ]
  }

  private func traffic(_ statistics: ProxyStatistics) -> [MetricFamily] {
    // Omit unknown statistics, since zeros would look like a restart.
    guard statistics.isKnown else { return [] }
    return [
      MetricFamily(
        \.meshProxyConnections, statistics.connectionsByWorker.enumerated().map { (["\($0.offset)"], Double($0.element)) }),
      counter(\.meshProxyConnectionsRefusedTotal, statistics.counters.connectionsRefused),
      counter(\.meshProxyConnectionsEvictedTotal, statistics.counters.connectionsEvicted),
      counter(\.meshProxyStreamsDroppedTotal, statistics.counters.streamsDropped),
      counter(\.meshProxyHTTP2ErrorsTotal, statistics.counters.http2Errors),
      counter(\.meshProxyRequestsTotal, statistics.counters.requests),
      counter(\.meshProxyRequestsRefusedTotal, statistics.counters.requestsRefused),
      counter(\.meshProxyRetriesTotal, statistics.counters.retries),
      counter(\.meshProxyHandshakeFailuresTotal, statistics.counters.handshakeFailures),
      counter(\.meshProxyHandshakesTotal, statistics.counters.handshakes),
      counter(\.meshProxyHandshakesResumedTotal, statistics.counters.handshakesResumed),
      counter(\.meshProxyUpstreamHandshakesTotal, statistics.counters.upstreamHandshakes),
      counter(\.meshProxyUpstreamHandshakesResumedTotal, statistics.counters.upstreamHandshakesResumed),
    ]
  }

  private func host(isReady: Bool) -> [MetricFamily] {
    let storageFailed: Double = cluster.view.failure?.stopsVoting == true ? 1 : 0
    return [
      MetricFamily(\.meshNodeReady, value: isReady ? 1 : 0),
      MetricFamily(\.meshStorageFailed, value: storageFailed),
      MetricFamily(\.meshTimeSeconds, value: Double(parts.clock.seconds)),
    ]
  }

  /// The counts of spans, log records and series sent to receivers; absent without a receiver.
  private func exports(_ statuses: [ExportStatus]) -> [MetricFamily] {
    guard !statuses.isEmpty else { return [] }
    func family(_ metric: Metric.Key, _ count: (ExportCounts) -> UInt64) -> MetricFamily {
      MetricFamily(
        metric,
        series: statuses.map {
          MetricSeries(
            labelValues: [$0.subject.receiver, $0.subject.signal], value: .number(Double(count($0.counts))))
        })
    }
    return [
      family(\.meshTelemetrySentTotal, \.sent),
      family(\.meshTelemetryDroppedTotal, \.dropped),
      family(\.meshTelemetryFailedTotal, \.refused),
    ]
  }

  /// The state of the UDP ports. Unlike other ports, they do not affect `mesh_node_ready`.
  private func udpPorts() async -> MetricFamily {
    let ports = await snapshots.serving?.listeners.filter(\.listener.isUDP) ?? []
    return MetricFamily(\.meshUDPPortOpen, ports.map { (["\($0.listener.address)"], $0.error == nil ? 1 : 0) })
  }

  private func gossip(_ refusals: GossipRefusals) -> [MetricFamily] {
    let reasons = [
      ("key", refusals.strangers), ("replay", refusals.replays), ("unreadable", refusals.unreadable),
      ("claim", refusals.claims),
    ]
    return [
      MetricFamily(
        \.meshGossipRefusedTotal, series: reasons.map { MetricSeries(labelValues: [$0.0], value: .number(Double($0.1))) })
    ]
  }

  private func counter(_ metric: Metric.Key, _ value: UInt64) -> MetricFamily {
    MetricFamily(metric, value: Double(value))
  }
}
