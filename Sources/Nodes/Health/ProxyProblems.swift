import Controllers
import MeshActors
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry

/// What keeps the proxy from doing all that the configuration says, although the node is ready.
struct ProxyProblems: NodeComponent {
  static let memoryShortage: String = "the node is short of memory, so it resets stalled streams or refuses calls"

  let node: NodeRuntime

  private var memory: Problem? {
    switch node.proxy.memorySupply {
    case .enough: nil
    case .short: Problem(.shortOfMemory, "the node is near its limit of memory", severity: .warning)
    case .exhausted: Problem(.shortOfMemory, Self.memoryShortage)
    }
  }

  func problems() async -> [Problem] {
    let filters = await node.proxy.filterProblems().map { Problem(.filterFailure, $0) }
    let receivers = await node.proxy.failingReceivers().map { Problem(.telemetryExport, "\($0) takes no telemetry") }
    var resources = node.proxy.tlsProblems.map { Problem(.tlsFiles, $0) }
    if node.proxy.fileSupply == .short { resources.append(Problem(.outOfFiles, OpenFiles.shortage)) }
    if let memory { resources.append(memory) }
    guard let serving = await node.snapshots.serving else { return filters + receivers + resources }
    let ports = serving.unopened.filter { $0.address.hasSuffix("/udp") }.map { Problem(.portInUse, $0.words, severity: .error) }
    let libraries = ResponsePolicyReport.missingLibraries(of: ResponsePolicyReport(serving).policies).map {
      Problem(.hostSetup, $0, remedy: "install it, and run mesh-node node reload")
    }
    return filters + receivers + resources + ports + libraries + serving.gatewayProblems
  }

  func metrics() async -> [MetricFamily] { await ResponsePolicyMetrics.families(of: node) }
}
