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
  static let memoryShortage: String = "the node is short of memory, so it resets stalled streams or refuses calls"

  let cluster: ClusterRuntime
  let proxy: ProxyRuntime
  let snapshots: SnapshotPublisher

  private var memory: Problem? {
    switch proxy.memoryPressure {
    case .enough: nil
    case .short: Problem(.shortOfMemory, "the node is near its limit of memory", severity: .warning)
    case .exhausted: Problem(.shortOfMemory, Self.memoryShortage)
    }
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
    var resources = proxy.tlsProblems(hasSecret: hasSecret).map { Problem(.tlsFiles, $0) }
    if proxy.descriptorPressure == .short { resources.append(Problem(.outOfFiles, OpenFiles.shortage)) }
    if let memory { resources.append(memory) }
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
