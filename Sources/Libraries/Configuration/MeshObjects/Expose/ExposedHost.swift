import Primitives

/// A host that `expose` has written, as its objects say now.
public struct ExposedHost: Encodable, Sendable {
  public struct Route: Encodable, Sendable {
    /// Nil for the rules that `--path` has not written.
    public let path: String?
    /// Each as `NAME:PORT`.
    public let targets: [String]
    public let redirect: String?
  }

  public let host: String
  public let namespace: String
  public let isIstio: Bool
  public let httpPort: UInt16?
  public let httpsPort: UInt16?
  public let addresses: [String]
  public let routes: [Route]
  public let options: [String]

  public static func all(among all: [MeshObject]) -> [ExposedHost] {
    let written: [MeshObject] = all.filter(Exposure.hasWritten)
    let objects: [ObjectKey: MeshObject] = Dictionary(written.map { ($0.key, $0) }) { first, _ in first }
    var addresses: [String: String] = [:]
    for object in written where object.key.kind == .serviceEntry {
      let spec = DocumentTree(object.tree)["spec"]
      for host in spec["hosts"].texts { addresses[host] = spec["endpoints"].items.first?["address"].text }
    }
    return written.compactMap { ExposedHost($0, objects, addresses) }.sorted {
      ($0.host, $0.namespace) < ($1.host, $1.namespace)
    }
  }

  /// Those among the addresses that lie in an IPAddressPool.
  public static func moving(_ addresses: @autoclosure () -> [String], among objects: [MeshObject]) -> [String] {
    let pools: [StoredObject] = objects.filter { $0.key.kind == .ipAddressPool }.map { StoredObject($0, created: 0) }
    if pools.isEmpty { return [] }
    let known = AddressPools(among: pools, teams: [])
    return addresses().filter { !known.names(containing: $0).isEmpty }
  }

  /// - Parameter entries: the addresses of the ServiceEntries of `expose`, by their hosts.
  private init?(_ gateway: MeshObject, _ objects: [ObjectKey: MeshObject], _ entries: [String: String]) {
    let key = gateway.key
    let isIstio = gateway.key.kind == .gateway
    let listeners: [GatewayWays.Listener] = GatewayWays.listeners(of: gateway).filter { Exposure.name(of: $0.host) == key.name }
    guard let host = listeners.first?.host else { return nil }
    func port(_ scheme: String) -> UInt16? {
      let own: [GatewayWays.Listener] = listeners.filter { $0.protocol == scheme.uppercased() }
      return (own.first { $0.name == scheme } ?? own.first)?.port
    }
    func target(_ node: YAMLNode) -> String {
      let name: String = DocumentTree(node["host"] ?? node["name"]).text ?? ""
      let shown: String = entries[name] ?? name
      return GatewayWays.Backend(node, in: key.namespace).port.map { AddressForm.hostPort(shown, UInt16(clamping: $0)) }
        ?? shown
    }
    let route: MeshObject? = objects[
      ObjectKey(kind: isIstio ? .virtualService : .httpRoute, namespace: key.namespace, name: key.name)]
    let rules: [YAMLNode] = route.map { ExposedRoute.rules(of: $0.tree) } ?? []
    self.host = host
    namespace = key.namespace
    self.isIstio = isIstio
    httpPort = port("http")
    httpsPort = port("https")
    addresses = gateway.tree.nodes(at: ["spec", "addresses", "value"]).compactMap { DocumentTree($0).text }
    routes = Dictionary(grouping: rules, by: ExposedRoute.path).sorted { $0.key ?? "" < $1.key ?? "" }.map { path, own in
      Route(
        path: path, targets: own.flatMap(ExposedRoute.backends).map(target).removingRepeats(),
        redirect: own.compactMap(ExposedRoute.redirectHost).first)
    }
    let ofPolicies: [String] = HostPolicy.allCases.flatMap { policy in
      objects[policy.key(of: host, in: key.namespace, isIstio: isIstio)].map { policy.words(for: $0.tree) } ?? []
    }
    options = ofPolicies + (rules.contains(where: ExposedRoute.hasHSTS) ? ["hsts"] : [])
  }
}
