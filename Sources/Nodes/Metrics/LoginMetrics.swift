import MeshActors
import Proxy
import Telemetry

enum LoginMetrics {
  /// None on a node whose gateways have no login.
  static func families(of node: NodeRuntime) -> [MetricFamily] {
    let problems: [String: String] = node.proxy.logins.facts.problems
    let series: [MetricSeries] = node.logins.localPolicies.map {
      MetricSeries(labelValues: [$0], value: .number(problems[$0] == nil ? 1 : 0))
    }
    if series.isEmpty { return [] }
    return [
      MetricFamily(
        name: "mesh_login_working", help: "0 while status names a problem of this login.", kind: .gauge, labelNames: ["policy"],
        series: series)
    ]
  }
}
