import SnapshotModel

/// Which namespaces the mesh sees, by the labels of their Namespace objects (Istio, `discoverySelectors`). The root namespace is one
/// like the others; only the mesh's own configuration is always read.
public struct DiscoveredNamespaces: Sendable {
  package static let remedy: String = "label the namespace, or select it in the mesh's discoverySelectors"

  /// A namespace is discovered if any selector matches it, or if there are no selectors.
  package var selectors: [GatewayAPI.Selector]
  /// The labels of each namespace that has a Namespace object.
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

  /// Updates a namespace's labels (nil if its object was deleted). Returns true if its visibility changed.
  package mutating func use(_ labels: [String: String]?, of namespace: String) -> Bool {
    let before = contains(namespace)
    self.labels[namespace] = labels
    return contains(namespace) != before
  }

  /// Follows a change of the configuration. The object is nil if it was deleted.
  mutating func use(_ object: MeshObject?, at key: ObjectKey) {
    if key.kind == .namespace { labels[key.name] = object?.meta.labels }
    if key == MeshConfiguration.key { selectors = MeshConfiguration.of(object)?.discoverySelectors ?? [] }
  }

  private init(of objects: [StoredObject]) {
    self.init()
    for stored in objects { use(stored.object, at: stored.key) }
  }

  /// Filters a whole configuration down to the objects that `discoverySelectors` include.
  public static func visible(_ objects: [StoredObject]) -> [StoredObject] {
    let namespaces = DiscoveredNamespaces(of: objects)
    return objects.filter { namespaces.contains($0.key) }
  }

  /// The namespaces of the services that the mesh does not see, by host.
  public static func hiddenHosts(of objects: [StoredObject], _ settings: ReferenceRules.Settings) -> [String: String] {
    let namespaces = DiscoveredNamespaces(of: objects)
    if namespaces.selectors.isEmpty { return [:] }
    let registered = settings.registeredHosts.compactMap { host in
      MeshNames.service(ofHost: host, domain: settings.domain).map { (host, $0.namespace) }
    }
    let written = objects.flatMap { stored in
      stored.object.serviceHosts(domain: settings.domain).map { ($0, stored.key.namespace) }
    }
    return Dictionary((registered + written).filter { !namespaces.contains($0.1) }, uniquingKeysWith: min)
  }
}
