import Primitives

/// A host published by the `expose` command, reconstructed from its current objects.
public struct ExposedHost: Encodable, Sendable {
  public struct Route: Encodable, Sendable {
    /// The path prefix given with `--path`, or nil for rules that this option did not create.
    public let path: String?
    /// Each as `NAME:PORT`.
    public let targets: [String]
    /// For a loopback target, the node whose host it means.
    public let node: String?
    public let redirect: String?
  }

  public let host: String
  public let namespace: String
  /// Whether the host has objects of Istio's API, as versions before 0.4.0 stored. It can be listed and removed, but not updated.
  public let isIstio: Bool
  /// The host was removed, and its name stays reserved only so that no wildcard serves it.
  public let isClosed: Bool
  /// False if another Gateway has taken this host's name or port.
  public var isServed: Bool = true
  public let certificateNamespace: String
  public let httpPort: UInt16?
  public let httpsPort: UInt16?
  public let addresses: [String]
  public let routes: [Route]
  public let options: [String]

  public var gateway: ObjectKey { key(isIstio ? .gateway : .kubernetesGateway) }
  var route: ObjectKey { key(isIstio ? .virtualService : .httpRoute) }
  var certificate: ObjectKey { ObjectKey(kind: .certificate, namespace: certificateNamespace, name: gateway.name) }
  /// The ReferenceGrant that lets the Gateway read a certificate left in the gateways' namespace.
  var grant: ObjectKey {
    ObjectKey(kind: .referenceGrant, namespace: certificateNamespace, name: "\(gateway.name).\(namespace)")
  }

  /// The keys of all objects that the host may have, except Secrets. The same host in another namespace may share some.
  var keys: [ObjectKey] {
    [certificate, gateway, route] + (isIstio ? [] : [key(.httpRoute, ".redirect"), grant])
      + HostPolicy.allCases.map { $0.key(at: gateway) }
  }

  func key(_ kind: ObjectKind, _ ending: String = "") -> ObjectKey {
    ObjectKey(kind: kind, namespace: namespace, name: Exposure.name(of: host) + ending)
  }

  public static func all(among all: [MeshObject]) -> [ExposedHost] {
    let written: [MeshObject] = all.filter(Exposure.hasWritten)
    let objects: [ObjectKey: MeshObject] = Dictionary(written.map { ($0.key, $0) }) { first, _ in first }
    var endpoints: [String: DocumentTree] = [:]
    for object in written where object.key.kind == .serviceEntry {
      let spec = DocumentTree(object.tree)["spec"]
      for host in spec["hosts"].texts { endpoints[host] = spec["endpoints"].items.first }
    }
    func order(_ exposed: ExposedHost) -> (String, String, Int) { (exposed.host, exposed.namespace, exposed.isIstio ? 0 : 1) }
    return written.compactMap { ExposedHost($0, objects, endpoints) }.sorted { order($0) < order($1) }
  }

  /// Returns the addresses that are gateway VIPs, meaning that they are in an IPAddressPool.
  public static func gatewayVIPs(in addresses: @autoclosure () -> [String], among objects: [MeshObject]) -> [String] {
    let pools: [StoredObject] = objects.filter { $0.key.kind == .ipAddressPool }.map { StoredObject($0, created: 0) }
    if pools.isEmpty { return [] }
    let known = AddressPools(among: pools, teams: [])
    return addresses().filter { !known.names(containing: $0).isEmpty }
  }

  /// Reads a host from its Gateway and the objects that are named after it. Nil for any other object.
  ///
  /// - Parameter entries: the endpoint of each ServiceEntry that `expose` created, keyed by the entry's host.
  private init?(_ gateway: MeshObject, _ objects: [ObjectKey: MeshObject], _ entries: [String: DocumentTree]) {
    let key = gateway.key
    let isIstio = gateway.key.kind == .gateway
    let listeners: [HostListener] = HostListener.all(of: gateway).filter { Exposure.name(of: $0.host) == key.name }
    guard let host = listeners.first?.host else { return nil }
    func port(_ scheme: String) -> UInt16? {
      let own: [HostListener] = listeners.filter { $0.protocol == scheme.uppercased() }
      return (own.first { $0.name == scheme } ?? own.first)?.port
    }
    func name(of backend: YAMLNode) -> String { DocumentTree(backend["host"] ?? backend["name"]).text ?? "" }
    func target(_ node: YAMLNode) -> String {
      let shown: String = entries[name(of: node)]?["address"].text ?? name(of: node)
      return DocumentTree(node["port"]?["number"] ?? node["port"]).number.map {
        AddressForm.hostPort(shown, UInt16(clamping: $0))
      }
        ?? shown
    }
    let route: MeshObject? = objects[
      ObjectKey(kind: isIstio ? .virtualService : .httpRoute, namespace: key.namespace, name: key.name)]
    let rules: [YAMLNode] = route.map { ExposedRoute.rules(of: $0.tree) } ?? []
    self.host = host
    namespace = key.namespace
    self.isIstio = isIstio
    isClosed = listeners.contains { $0.name == HostListener.closedName }
    let secretNamespace: String? =
      DocumentTree(gateway.tree.nodes(at: ["spec", "listeners", "tls", "certificateRefs", "namespace"]).first).text
    let hasOwnCertificate = objects[ObjectKey(kind: .certificate, namespace: key.namespace, name: key.name)] != nil
    let usesSharedCertificate = !hasOwnCertificate && secretNamespace == GatewayDefinition.defaultNamespace
    certificateNamespace = isIstio || usesSharedCertificate ? GatewayDefinition.defaultNamespace : key.namespace
    httpPort = port("http")
    httpsPort = port("https")
    addresses = gateway.tree.nodes(at: ["spec", "addresses", "value"]).compactMap { DocumentTree($0).text }
    let rulesByPath = Dictionary(grouping: rules, by: ExposedRoute.path).sorted { ($0.key ?? "") < ($1.key ?? "") }
    routes = rulesByPath.map { path, ofPath in
      let backends: [YAMLNode] = ofPath.flatMap(ExposedRoute.backends)
      return Route(
        path: path, targets: backends.map(target).removingRepeats(),
        node: backends.compactMap { entries[name(of: $0)]?["labels"][Exposure.nodeLabel].text }.first,
        redirect: ofPath.compactMap(ExposedRoute.redirectHost).first)
    }
    let ofPolicies: [String] = HostPolicy.allCases.flatMap { policy in
      objects[policy.key(at: key)].map { policy.words(for: $0.tree) } ?? []
    }
    options = ofPolicies + (rules.contains(where: ExposedRoute.hasHSTS) ? ["hsts"] : [])
  }
}
