import Cluster
import Consensus
import FeatureSupport
import MeshActors
import MeshObjects
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry

/// What keeps the proxy from doing all that the configuration says, although the node is ready.
struct ProxyProblems: NodeComponent {
  let cluster: ClusterRuntime
  let proxy: ProxyRuntime
  let snapshots: SnapshotPublisher

  static func text(of shortage: ShortageReport) -> String { Problem(shortage).text }

  private var shortages: [Problem] {
    // A node without any descriptor says so among the reasons why it is not ready.
    let reports = proxy.shortages.filter { $0.limit != .files || $0.service != nil || !proxy.isOutOfFiles }
    let problems: [Problem] = reports.map { Problem($0) }
    guard proxy.isNearMemoryLimit, !reports.contains(where: { $0.limit == .memory }) else { return problems }
    return problems + [Problem(.shortOfMemory, "the node is near its limit of memory", severity: .warning)]
  }

  private func hasSecret(named name: Substring) -> Bool {
    cluster.view.control.objects.contains {
      $0.key.kind == ObjectKind.secret.rawValue && ["\(name)", "\(name)-cacert"].contains($0.key.name)
    }
  }

  func problems() async -> [Problem] {
    let filters = await proxy.filterProblems().map { Problem(.filterFailure, $0) }
    let receivers = await proxy.failingReceivers().map { receiver in
      guard proxy.snapshot?.localWorkloads.isEmpty == true else {
        return Problem(.telemetryExport, "\(receiver) takes no telemetry")
      }
      return Problem(
        .telemetryExport, "this node has no workload in whose name it could call \(receiver)",
        remedy: "scrape its /metrics instead")
    }
    let resources = proxy.tlsProblems(hasSecret: hasSecret).map { Problem(.tlsFiles, $0) } + shortages
    guard let serving = await snapshots.serving else { return filters + receivers + resources }
    let others = Set(serving.listeners.filter { $0.error != nil && !$0.listener.decidesReadiness }.map(\.listener.name))
    let ports = serving.unopened.filter { others.contains($0.address) || $0.address.hasSuffix("/udp") }.map {
      Problem(
        .portInUse, $0.words, severity: .error, remedy: $0.sidecarOf.map { "correct the Sidecar of \($0), or free the port" })
    }
    let libraries = ResponsePolicyReport.missingLibraries(of: ResponsePolicyReport(serving).policies).map {
      Problem(.hostSetup, $0, remedy: "install it, and run mesh-node node reload")
    }
    return filters + receivers + resources + ports + libraries + serving.gatewayProblems
  }

  func metrics() async -> [MetricFamily] { await ResponsePolicyMetrics.families(of: snapshots.serving, in: cluster.view) }
}

extension Problem {
  fileprivate init(_ shortage: ShortageReport) {
    switch shortage.limit {
    case .files: self.init(.outOfFiles, OpenFiles.shortage)
    case .memory: self.init(.shortOfMemory, "the node is short of memory, so it resets stalled streams or refuses calls")
    case .connections(let limit):
      self.init(
        .outOfFiles, "the node is out of connections, so it refuses calls (its limit is \(limit))",
        remedy: "raise the limit: limits.connections, which follows LimitNOFILE unless it is set")
    case .connectionsPerSource(let limit, let address):
      self.init(
        .outOfFiles, "\(address) has all the connections that one address may have, so the node refuses calls (\(limit))",
        remedy: "raise the limit: limits.connectionsPerSource")
    }
    service = shortage.service
    if let service {
      text = "\(service) holds the most, and \(text)"
      remedy = remedy.map { "see whether \(service) or its clients hang; otherwise \($0)" }
    } else if shortage.isOfWaitingClients {
      text = "clients that send no request hold the most, and \(text)"
    }
  }
}
