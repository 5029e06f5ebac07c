import Cluster
import Controllers
import MeshActors
import Telemetry

/// The state of error pages and compression; none without a BackendTrafficPolicy. The workers count the responses.
enum ResponsePolicyMetrics {
  static func families(of node: NodeRuntime) async -> [MetricFamily] {
    let report = ResponsePolicyReport(await node.snapshots.serving)
    let policies: [([String], Double)] = ResponsePolicyReport.names(in: node.cluster.view.control).map {
      ([$0], report.problems(of: $0).isEmpty ? 1 : 0)
    }
    let codings: [([String], Double)] = ResponsePolicyReport.codings(of: report.policies).map {
      ([$0.name], $0.isInstalled ? 1 : 0)
    }
    return [
      MetricFamily.gauge(
        "mesh_response_policy_working", "0 while a page or a target of this policy is missing or taken.", ["policy"], policies),
      MetricFamily.gauge(
        "mesh_compression_available", "1 where this host has the library of a coding that a policy offers.", ["coding"], codings
      ),
    ].filter { !$0.series.isEmpty }
  }
}
