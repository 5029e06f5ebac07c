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
      .gauge("istio_build", "Version of the component.", ["component", "tag"], [(["mesh-node", MeshVersion.version], 1)]),
      .gauge(
        "mesh_members", "Members by state, as this node sees them.", ["state"],
        MemberState.allCases.map { state in (["\(state)"], Double(view.members.filter { $0.state == state }.count)) }),
      .gauge("mesh_members_alive", "Members that are alive.", [], [([], Double(alive))]),
      .gauge("mesh_raft_term", "Term of the Raft server.", [], [([], Double(view.raft.term.number))]),
      .gauge("mesh_raft_commit_index", "Highest committed log index.", [], [([], Double(view.raft.commitIndex.number))]),
      .gauge("mesh_raft_is_leader", "1 on the Raft leader.", [], [([], view.raft.leader == parts.node.name ? 1 : 0)]),
      .gauge(
        "mesh_role_epoch", "Epoch of each control role.", ["role"],
        Role.allCases.map { (["\($0)"], Double(view.control.roles[$0].epoch.number)) }),
      .gauge(
        "mesh_role_held", "1 where this node holds the role, and a leader confirms that.", ["role"],
        Role.allCases.map { (["\($0)"], roles.contains($0) ? 1 : 0) }),
      .gauge(
        "mesh_configuration_revision", "Configuration revision known to this node.", [],
        [([], Double(view.control.revision.number))]),
      counter("mesh_log_lines_dropped_total", "Lines that any log of the node could not take.", LogOutput.droppedLines),
      counter("mesh_audit_lines_total", "Lines written into the audit log.", parts.audit?.output.counts.written ?? 0),
      counter(
        "mesh_audit_lines_dropped_total", "Lines that the audit log could not take.",
        parts.audit?.output.counts.dropped ?? 0),
      MetricFamily(
        name: "mesh_acts_denied_total", help: "Acts refused for lack of a right.", kind: .counter, labelNames: ["asker"],
        series: parts.denials.counts.map { MetricSeries(labelValues: [$0.asker], value: .number(Double($0.count))) }),
    ]
  }

  private func traffic(_ statistics: ProxyStatistics) -> [MetricFamily] {
    // Omit unknown statistics, since zeros would look like a restart.
    guard statistics.isKnown else { return [] }
    return [
      .gauge(
        "mesh_proxy_connections", "Client connections open now.", ["worker"],
        statistics.connectionsByWorker.enumerated().map { (["\($0.offset)"], Double($0.element)) }),
      counter(
        "mesh_proxy_connections_refused_total", "Connections closed at once: the node has all that it may have.",
        statistics.counters.connectionsRefused),
      counter(
        "mesh_proxy_connections_evicted_total", "Idle connections closed to make room for others.",
        statistics.counters.connectionsEvicted),
      counter(
        "mesh_proxy_streams_dropped_total", "Stalled streams reset while memory was short.", statistics.counters.streamsDropped),
      counter(
        "mesh_proxy_http2_errors_total", "HTTP/2 connections that the node ended for a peer's error or flood.",
        statistics.counters.http2Errors),
      counter("mesh_proxy_requests_total", "Requests taken by the proxy.", statistics.counters.requests),
      counter(
        "mesh_proxy_requests_refused_total", "Requests refused as malformed or too large.", statistics.counters.requestsRefused),
      counter("mesh_proxy_retries_total", "Tries after the first.", statistics.counters.retries),
      counter("mesh_proxy_handshake_failures_total", "TLS handshakes that failed.", statistics.counters.handshakeFailures),
      counter("mesh_proxy_handshakes_total", "TLS handshakes with clients.", statistics.counters.handshakes),
      counter(
        "mesh_proxy_handshakes_resumed_total", "TLS handshakes with clients that continued an earlier session.",
        statistics.counters.handshakesResumed),
      counter(
        "mesh_proxy_upstream_handshakes_total", "TLS handshakes with servers and other nodes.",
        statistics.counters.upstreamHandshakes),
      counter(
        "mesh_proxy_upstream_handshakes_resumed_total",
        "TLS handshakes with servers and other nodes that continued an earlier session.",
        statistics.counters.upstreamHandshakesResumed),
    ]
  }

  private func host(isReady: Bool) -> [MetricFamily] {
    let storageFailed: Double = cluster.view.failure?.stopsVoting == true ? 1 : 0
    return [
      .gauge("mesh_node_ready", "1 while the node can carry traffic.", [], [([], isReady ? 1 : 0)]),
      .gauge("mesh_storage_failed", "1 while the node cannot write its Raft log.", [], [([], storageFailed)]),
      .gauge("mesh_time_seconds", "The node's wall clock, in Unix time.", [], [([], Double(parts.clock.seconds))]),
    ]
  }

  /// The counts of spans, log records and series sent to receivers; absent without a receiver.
  private func exports(_ statuses: [ExportStatus]) -> [MetricFamily] {
    guard !statuses.isEmpty else { return [] }
    func family(_ name: String, _ help: String, _ count: (ExportCounts) -> UInt64) -> MetricFamily {
      MetricFamily(
        name: name, help: help, kind: .counter, labelNames: ["receiver", "signal"],
        series: statuses.map {
          MetricSeries(
            labelValues: [$0.subject.receiver, $0.subject.signal], value: .number(Double(count($0.counts))))
        })
    }
    return [
      family("mesh_telemetry_sent_total", "Spans, log records and series that a receiver has taken.", \.sent),
      family(
        "mesh_telemetry_dropped_total", "Spans, log records and series dropped because a receiver was away or too slow.",
        \.dropped),
      family("mesh_telemetry_failed_total", "Spans, log records and series that a receiver has refused.", \.refused),
    ]
  }

  /// The state of the UDP ports. Unlike other ports, they do not affect `mesh_node_ready`.
  private func udpPorts() async -> MetricFamily {
    let ports = await snapshots.serving?.listeners.filter(\.listener.isUDP) ?? []
    return .gauge(
      "mesh_udp_port_open", "1 while a gateway's UDP port is open.", ["address"],
      ports.map { (["\($0.listener.address)"], $0.error == nil ? 1 : 0) })
  }

  private func gossip(_ refusals: GossipRefusals) -> [MetricFamily] {
    let reasons = [
      ("key", refusals.strangers), ("replay", refusals.replays), ("unreadable", refusals.unreadable),
      ("claim", refusals.claims),
    ]
    return [
      MetricFamily(
        name: "mesh_gossip_refused_total",
        help: "Gossip that was not used: sealed with no accepted key, seen before, not readable, or not credible.",
        kind: .counter, labelNames: ["reason"],
        series: reasons.map { MetricSeries(labelValues: [$0.0], value: .number(Double($0.1))) })
    ]
  }

  private func counter(_ name: String, _ help: String, _ value: UInt64) -> MetricFamily {
    MetricFamily(
      name: name, help: help, kind: .counter, labelNames: [],
      series: [MetricSeries(labelValues: [], value: .number(Double(value)))])
  }
}
