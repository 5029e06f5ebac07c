import AdminProtocol
import MeshObjects

/// The cluster state that `expose` reads before planning a change.
struct ExposureState {
  private(set) var objects: [MeshObject] = []
  /// Stored objects that this version cannot read, and so must not replace.
  private(set) var unreadable: Set<ObjectKey> = []
  private var unserved: Set<ObjectKey> = []

  var hosts: [ExposedHost] {
    ExposedHost.all(among: objects).map { written in
      var host = written
      host.isServed = !unserved.contains(host.gateway)
      return host
    }
  }

  init(asking client: AdminClient) throws {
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
