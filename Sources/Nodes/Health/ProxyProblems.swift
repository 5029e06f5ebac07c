import Controllers
import MeshActors
import MeshObjects
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry

/// What keeps the proxy from doing all that the configuration says, although the node is ready.
struct ProxyProblems: NodeComponent {
  let node: NodeRuntime

  func problems() async -> [Problem] {
    let filters = await node.proxy.filterProblems().map { Problem(.filterFailure, $0) }
    let receivers = await node.proxy.failingReceivers().map { Problem(.telemetryExport, "\($0) takes no telemetry") }
    var files = node.proxy.tlsProblems.map { Problem(.tlsFiles, $0) }
    if node.proxy.fileSupply == .short { files.append(Problem(.outOfFiles, OpenFiles.shortage)) }
    guard let serving = await node.snapshots.serving else { return filters + receivers + files }
    let ports = serving.unopened.filter { $0.address.hasSuffix("/udp") }.map { Problem(.portInUse, $0.words, severity: .error) }
    let libraries = ResponsePolicyReport.missingLibraries(of: ResponsePolicyReport(serving).policies).map {
      Problem(.hostSetup, $0, remedy: "install it, and run mesh-node reload")
    }
    return filters + receivers + files + ports + libraries + serving.gatewayProblems
      + Self.nodesWithoutUDP(in: serving.snapshot)
  }

  func metrics() async -> [MetricFamily] { await ResponsePolicyMetrics.families(of: node) }

  /// Only those that a route of this node's gateways would lead to.
  private static func nodesWithoutUDP(in snapshot: MeshSnapshot) -> [Problem] {
    var services: [NodeName: Set<String>] = [:]
    for gateway in snapshot.gateways {
      guard case .udp(let routes) = gateway.role else { continue }
      for index in routes.flatMap(\.destinations).compactMap(\.cluster) {
        let cluster = snapshot.clusters.peek(index)
        for workload in cluster.endpointsWithoutUDP.compactMap(\.workload) {
          services[snapshot.workloads[workload].node, default: []].insert(cluster.host)
        }
      }
    }
    return services.sorted { $0.key < $1.key }.map { name, hosts in
      Problem(
        .settings,
        "\(name) runs a version without UDP, so its workloads of \(hosts.sorted().joined(separator: ", ")) get no datagrams: upgrade it"
      )
    }
  }
}
