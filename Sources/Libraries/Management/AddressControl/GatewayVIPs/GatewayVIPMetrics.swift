import FeatureSupport
import MeshObjects
import Primitives
import Telemetry

/// The metrics of gateway VIPs; empty if no Gateway has a VIP.
enum GatewayVIPMetrics {
  static func families(_ holdings: [VIPOwnership], on node: NodeName) -> [MetricFamily] {
    guard !holdings.isEmpty else { return [] }
    func gauge(_ name: String, _ help: String, _ value: (VIPOwnership) -> Double) -> MetricFamily {
      .gauge(name, help, ["address"], holdings.map { ([$0.address], value($0)) })
    }
    return [
      gauge("mesh_moving_address_held", "1 where this node holds the address.") { $0.holder == node.string ? 1 : 0 },
      gauge("mesh_moving_address_usable", "1 while a live node holds the address and knows of no problem.") {
        $0.holder != nil && $0.problem == nil ? 1 : 0
      },
      gauge("mesh_moving_address_standby", "Live nodes that could take the address.") { Double($0.standby.count) },
      gauge("mesh_moving_address_claim", "The holder's claim, which rises with each move.") { Double($0.claim ?? 0) },
    ]
  }
}
