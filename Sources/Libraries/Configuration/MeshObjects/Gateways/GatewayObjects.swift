import Primitives

/// Selects the objects that may affect gateways, so that a dry run need not compile the whole mesh.
package struct GatewayObjects {
  private let sites: [GatewaySite]
  /// The namespaces of the gateway workloads and Gateway API Gateways, and the root namespace.
  private let namespaces: Set<String>
  /// The label sets by which policies select gateway workloads or Gateway API Gateways.
  private let labels: [[String: String]]

  package static let kinds: Set<ObjectKind> = GatewayDisplacement.kinds.union(LoginAttachments.kinds).union([
    .authorizationPolicy, .requestAuthentication, .envoyFilter, .wasmPlugin, .trafficExtension,
  ])

  /// - Parameter gateways: the Gateways of the Gateway API.
  package init(sites: [GatewaySite], gateways: [MeshObject], in index: ConfigurationIndex) {
    let usual = GatewayDefinition.nodeDefault
    self.sites = sites + [GatewaySite(name: usual.name, namespace: usual.namespace, labels: usual.publishedLabels, hosts: [])]
    namespaces = Set(
      self.sites.map(\.namespace) + gateways.map(\.key.namespace) + [index.mesh?.rootNamespace].compactMap(\.self))
    let ofGateways = gateways.compactMap { object -> [String: String]? in
      guard case .kubernetesGateway(let gateway) = object.spec else { return nil }
      return GatewayAPI.Placement(gateway, object.key, of: object) { index[$0]?.object }.podLabels
    }
    labels = Set(self.sites.map(\.labels)) + ofGateways
  }

  /// Whether changing this object may require a gateway dry run. Most Secrets and ConfigMaps belong to applications.
  package static func mayMatter(_ object: MeshObject, sites: [GatewaySite]) -> Bool {
    switch object.spec {
    case .secret(let secret): secret.certificateChain != nil
    case .configMap: [MeshConfiguration.key, GatewayScope.key, AdoptedClasses.key].contains(object.key)
    default: mayContain(object, sites: sites)
    }
  }

  private static func mayContain(_ object: MeshObject, sites: [GatewaySite]) -> Bool {
    switch object.spec {
    case .virtualService(let service): service.hosts.isEmpty || service.gateways.contains { $0 != GatewayName.mesh }
    case .httpRoute(let route): route.common.parents.contains { $0.group == GatewayAPI.group }
    case .grpcRoute(let route): route.common.parents.contains { $0.group == GatewayAPI.group }
    case .service(let service): sites.contains { $0.isSelected(by: service, in: object.key.namespace) }
    default: kinds.contains(object.key.kind)
    }
  }

  /// Whether the dry run needs this object. A policy is needed only if it may apply to a gateway.
  package func contains(_ object: MeshObject) -> Bool {
    guard Self.mayContain(object, sites: sites) else { return false }
    guard let target = object.policyTarget else { return true }
    if labels.contains(where: target.singlesOut) || target.selectedGateway != nil { return true }
    guard namespaces.contains(object.key.namespace) else { return false }
    let isForWholeNamespace: Bool = !target.isChosen
    return isForWholeNamespace || target.references.contains { $0.kind.hasPrefix("Gateway") }
  }

  /// Whether the object may deny clients or configure TLS. Without any such object, a dry run has nothing to report.
  package static func mayGuard(_ object: MeshObject) -> Bool {
    switch object.spec {
    case .virtualService(let service): service.http.contains { $0.directResponse != nil || $0.redirect != nil }
    case .gateway(let gateway): gateway.servers.contains { $0.tls != nil }
    case .ingress(let ingress): !ingress.tls.isEmpty
    case .kubernetesGateway, .securityPolicy: true
    default: object.policyTarget != nil
    }
  }

  package static func addresses(among objects: [StoredObject]) -> Set<String> {
    var found: Set<String> = []
    for case .kubernetesGateway(let gateway) in objects.map(\.object.spec) { found.formUnion(gateway.askedAddresses) }
    return found
  }

  /// Placeholders for listeners' missing Secrets, since those listeners will open once their certificates are issued.
  package static func missingCertificates(among objects: [StoredObject]) -> [StoredObject] {
    let wanted = Set(objects.flatMap(\.object.certificateKeys).filter { $0.kind == .secret })
    return wanted.subtracting(objects.map(\.key)).sorted().compactMap { key in
      let tree = Exposure.document(.secret, key.name, in: key.namespace, []).tree.setting("spec", to: nil)
        .putting(.text(SealedSecret.redaction), at: ["data", "tls.crt"])
      return Exposure.Document(key: key, tree: tree).object.map { StoredObject($0, created: .max) }
    }
  }
}
