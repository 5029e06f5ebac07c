/// Which namespaces the mesh sees, by the labels of their Namespace objects (Istio, `discoverySelectors`). The root namespace is one
/// like the others; only the mesh's own configuration is always read.
public struct DiscoveredNamespaces: Sendable {
  /// One of them has to match; none: every namespace is seen.
  package var selectors: [GatewayAPI.Selector]
  /// Of namespaces that have an object.
  private var labels: [String: [String: String]] = [:]

  package init(_ selectors: [GatewayAPI.Selector] = []) { self.selectors = selectors }

  package func contains(_ namespace: String) -> Bool {
    if selectors.isEmpty { return true }
    var own = labels[namespace] ?? [:]
    // Kubernetes labels every namespace with its name.
    own["kubernetes.io/metadata.name"] = namespace
    return selectors.contains { $0.matches(own) }
  }

  /// Objects without namespace are always seen.
  package func contains(_ key: ObjectKey) -> Bool {
    selectors.isEmpty || key.namespace.isEmpty || key == MeshConfiguration.key || key == GatewayScope.key
      || key.kind == .ipAddressPool || key.kind == .l2Advertisement || contains(key.namespace)
  }

  /// Takes the labels of a namespace, nil when it has no object any more. True when it is seen now and was not, or the reverse.
  package mutating func use(_ labels: [String: String]?, of namespace: String) -> Bool {
    let before = contains(namespace)
    self.labels[namespace] = labels
    return contains(namespace) != before
  }

  /// The objects that the mesh sees, of a whole configuration.
  public static func visible(_ objects: [StoredObject]) -> [StoredObject] {
    let configuration = objects.first { $0.key == MeshConfiguration.key }
    var namespaces = DiscoveredNamespaces(MeshConfiguration.of(configuration?.object)?.discoverySelectors ?? [])
    if namespaces.selectors.isEmpty { return objects }
    for object in objects where object.key.kind == .namespace {
      _ = namespaces.use(object.object.meta.labels, of: object.key.name)
    }
    return objects.filter { namespaces.contains($0.key) }
  }
}
