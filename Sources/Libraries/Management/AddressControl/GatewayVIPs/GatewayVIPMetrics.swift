import MeshObjects
import Primitives
import Telemetry

/// The metrics of gateway VIPs; empty if no Gateway has a VIP.
enum GatewayVIPMetrics {
  static func families(_ holdings: [VIPOwnership], on node: NodeName) -> [MetricFamily] {
    guard !holdings.isEmpty else { return [] }
    func gauge(_ metric: Metric.Key, _ value: (VIPOwnership) -> Double) -> MetricFamily {
      MetricFamily(metric, holdings.map { ([$0.address], value($0)) })
    }
    return [
      gauge(\.meshMovingAddressHeld) { $0.holder == node.string ? 1 : 0 },
      gauge(\.meshMovingAddressUsable) {
        $0.holder != nil && $0.problem == nil ? 1 : 0
      },
      gauge(\.meshMovingAddressStandby) { Double($0.standby.count) },
      gauge(\.meshMovingAddressClaim) { Double($0.claim ?? 0) },
    ]
  }
}
