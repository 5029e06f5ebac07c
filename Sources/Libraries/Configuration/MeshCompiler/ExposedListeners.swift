import MeshObjects
import SnapshotModel

/// Tells listeners which of their hosts `expose` has published. It goes by the Gateway's label, so it holds for every route.
enum ExposedListeners {
  static func apply(to listeners: inout [GatewayListener], _ objects: ConfigStore) {
    for index in listeners.indices where !listeners[index].table.ports.isEmpty {
      let gateways: [MeshObject] = listeners[index].keys.compactMap { objects[$0]?.stored.object }
      guard gateways.contains(where: Exposure.hasWritten) else { continue }
      let others: [MeshObject] = gateways.filter { !Exposure.hasWritten($0) }
      let exposed: [String] = others.isEmpty ? ["*"] : gateways.filter(Exposure.hasWritten).flatMap(Exposure.hosts)
      listeners[index].exposedHosts = ExposedHosts(exposed, beside: others.flatMap(Exposure.hosts))
    }
  }
}
