import Admin
import MeshObjects
import SnapshotModel

/// What `expose` reads of the cluster before it plans.
struct ExposureState {
  private(set) var objects: [MeshObject] = []
  /// Stored objects that this version cannot read, and so must not replace.
  private(set) var unreadable: Set<ObjectKey> = []
  private var unserved: Set<ObjectKey> = []
  /// The Gateways that have gateways of their own.
  let dedicated: Set<ObjectKey>

  var hosts: [ExposedHost] {
    ExposedHost.all(among: objects).map { written in
      var host = written
      host.isServed = !unserved.contains(host.gateway)
      return host
    }
  }

  init(asking client: AdminClient) throws {
    let running: [ObjectKey] = try client.call(AdminAPI.gateways).compactMap { gateway in
      gateway.labels[GatewayLabels.gatewayName].map {
        ObjectKey(kind: .kubernetesGateway, namespace: gateway.namespace, name: $0)
      }
    }
    // The mesh keeps the service of such gateways while all of them are down.
    let ending: String = "-\(GatewayAPI.className)"
    let remembered: [ObjectKey] = try client.call(AdminAPI.services).filter { $0.name.hasSuffix(ending) }.map {
      ObjectKey(kind: .kubernetesGateway, namespace: $0.namespace, name: String($0.name.dropLast(ending.count)))
    }
    dedicated = Set(running + remembered)
    let kinds: String = ExposurePlan.kinds.map(\.rawValue).joined(separator: ",")
    for info in try client.objects("kind=\(queryEscaped(kinds))&form=json&consistent=true") {
      if let object = try? MeshObject.decode(canonical: Array(info.json.utf8)) {
        objects.append(object)
        if !info.enforced { unserved.insert(object.key) }
      } else if let kind = info.objectKind {
        unreadable.insert(ObjectKey(kind: kind, namespace: info.namespace, name: info.name))
      }
    }
  }
}
