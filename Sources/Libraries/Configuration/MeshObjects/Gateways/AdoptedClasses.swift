import Primitives

/// The GatewayClasses and IngressClasses of other controllers whose Gateways and Ingresses the mesh serves.
public struct AdoptedClasses: Hashable, Sendable {
  public static let key = ObjectKey(kind: .configMap, namespace: "istio-system", name: "adopted-classes")
  static let dataKey = "classes"

  public var names: Set<String> = []

  public init(_ object: MeshObject?) {
    guard case .configMap(let map)? = object?.spec, let text = map.data[Self.dataKey] else { return }
    names = Self.names(in: text)
  }

  static func names(in text: String) -> Set<String> { Set(text.split { $0 == "," || $0.isWhitespace }.map(String.init)) }

  init(among objects: [StoredObject]) { self.init(objects.first { $0.key == Self.key }?.object) }

  public static func isClassName(_ text: String) -> Bool { NameForm.isSubdomain(text) }

  /// The ConfigMap that lists the adopted classes. The names must be valid class names.
  public var yaml: String {
    """
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: \(Self.key.name), namespace: \(Self.key.namespace)}
    data: {\(Self.dataKey): "\(names.sorted().joined(separator: ", "))"}

    """
  }
}

extension MeshObject {
  /// The class of an Ingress or a Gateway, unless the mesh serves that class.
  public func foreignClass(among objects: (ObjectKey) -> MeshObject?) -> String? {
    guard let classKey, !AdoptedClasses(objects(AdoptedClasses.key)).names.contains(classKey.name) else { return nil }
    let isOwn = objects(classKey) == nil ? classKey.name == GatewayAPI.className : !isOfAnotherController(among: objects)
    return isOwn ? nil : classKey.name
  }
}
