import Cluster
import MeshActors
import Telemetry

/// Error page and compression metrics; empty without a BackendTrafficPolicy. Proxy threads count the responses.
enum ResponsePolicyMetrics {
  static func families(of serving: ServedSnapshot?, in view: ClusterView) -> [MetricFamily] {
    let report = ResponsePolicyReport(serving)
    let policies: [([String], Double)] = ResponsePolicyReport.names(in: view.control).map {
      ([$0], report.problems(of: $0).isEmpty ? 1 : 0)
    }
    let codings: [([String], Double)] = ResponsePolicyReport.codings(of: report.policies).map {
      ([$0.name], $0.isInstalled ? 1 : 0)
    }
    return [
      MetricFamily(\.meshResponsePolicyWorking, policies),
      MetricFamily(\.meshCompressionAvailable, codings),
    ].filter { !$0.series.isEmpty }
  }
}
