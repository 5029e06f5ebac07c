/// The ways by which requests come in at gateways, and the objects that hang on each.
///
/// It reads the objects as written, and errs towards finding too much: a route counts although its listener may not admit it.
struct GatewayWays {
  /// One host of a listener, or of a server of Istio's Gateway.
  struct Listener {
    let position: Int
    let name: String
    let `protocol`: String
    let port: UInt16
    let host: String
    let demandsCertificate: Bool
  }

  struct Backend: Hashable {
    /// `NAME.NAMESPACE` for a service of the mesh.
    let service: String
    let port: Int?
  }

  /// A route at one of its Gateways.
  struct Way {
    let gateway: MeshObject
    let listeners: [Listener]
    let route: MeshObject
    let delegates: [MeshObject]
    /// Empty: those of the listeners.
    let routeHosts: [String]

    var objects: [MeshObject] { [gateway, route] + delegates }

    var hosts: [String] { routeHosts.isEmpty ? listeners.map(\.host) : routeHosts }

    var services: Set<String> {
      Set(
        ([route] + delegates).flatMap { object -> [String] in
          let tree: YAMLNode = object.tree
          let found: [YAMLNode] =
            tree.nodes(at: ["spec", "rules", "backendRefs"]) + tree.nodes(at: ["spec", "http", "route", "destination"])
          return found.map { Backend($0, in: object.key.namespace).service }
        })
    }

    func serves(_ host: String, atAnyOf ports: Set<UInt16>) -> Bool {
      listeners.contains { ports.contains($0.port) && HostName.covers($0.host, host) }
        && hosts.contains { HostName.covers($0, host) }
    }
  }

  let objects: [ObjectKey: MeshObject]
  private(set) var all: [Way] = []
  private let policies: [MeshObject]
  private let rootNamespace: String

  private static let policyKinds: Set<ObjectKind> = [
    .securityPolicy, .authorizationPolicy, .requestAuthentication, .envoyFilter, .wasmPlugin, .trafficExtension,
    .backendTrafficPolicy, .telemetry,
  ]
  static let kinds: Set<ObjectKind> = policyKinds.union([
    .gateway, .kubernetesGateway, .listenerSet, .virtualService, .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .udpRoute,
  ])

  init(_ written: [MeshObject]) {
    let sorted: [MeshObject] = written.sorted { $0.key < $1.key }
    let byKey: [ObjectKey: MeshObject] = Dictionary(sorted.map { ($0.key, $0) }) { first, _ in first }
    objects = byKey
    policies = sorted.filter { Self.policyKinds.contains($0.key.kind) }
    rootNamespace = MeshConfiguration.of(byKey[MeshConfiguration.key])?.rootNamespace ?? MeshConfiguration.key.namespace
    all = sorted.flatMap(ways)
  }

  // MARK: Ways

  static func listeners(of owner: MeshObject) -> [Listener] {
    func converted(_ listeners: [GatewayAPI.Listener], _ frontend: GatewayAPI.FrontendTLS?) -> [Listener] {
      listeners.enumerated().map { position, listener in
        let validation: GatewayAPI.ClientValidation? = frontend.flatMap { $0.ports[listener.port] ?? $0.byDefault }
        return Listener(
          position: position, name: listener.name, protocol: listener.protocol, port: listener.port,
          host: listener.hostname ?? "*",
          demandsCertificate: listener.tls.map { $0.isIstioMutual || validation != nil } ?? false)
      }
    }
    switch owner.spec {
    case .kubernetesGateway(let gateway): return converted(gateway.listeners, gateway.frontend)
    case .listenerSet(let set): return converted(set.listeners, nil)
    case .gateway(let gateway):
      return gateway.servers.enumerated().flatMap { position, server in
        server.hosts.map { host in
          Listener(
            position: position, name: server.portName, protocol: server.protocol.rawValue, port: server.port,
            host: host.split(separator: "/").last?.lowercased() ?? host,
            demandsCertificate: server.tls?.mode == .mutual || server.tls?.mode == .istioMutual)
        }
      }
    default: return []
    }
  }

  private func ways(of route: MeshObject) -> [Way] {
    switch route.spec {
    case .httpRoute(let spec): return ways(of: route, spec.common)
    case .grpcRoute(let spec): return ways(of: route, spec.common)
    case .connectionRoute(let spec): return ways(of: route, spec.common)
    case .virtualService(let spec):
      let delegates: [MeshObject] = spec.http.compactMap(\.delegate).compactMap { objects[$0.key(from: route.key.namespace)] }
      return spec.gateways.compactMap { name -> Way? in
        let parts: [String] = GatewayName.resolve(name, namespace: route.key.namespace).split(separator: "/").map(String.init)
        guard parts.count == 2, let gateway = objects[ObjectKey(kind: .gateway, namespace: parts[0], name: parts[1])] else {
          return nil
        }
        return Way(
          gateway: gateway, listeners: Self.listeners(of: gateway), route: route, delegates: delegates,
          routeHosts: spec.hosts.map { $0.lowercased() })
      }
    default: return []
    }
  }

  private func ways(of route: MeshObject, _ common: GatewayAPI.RouteParents) -> [Way] {
    common.parents.compactMap { parent -> Way? in
      guard let owner = object(parent, from: route), let gateway = gateway(of: owner) else { return nil }
      let listeners: [Listener] = Self.listeners(of: owner).filter {
        (parent.sectionName ?? $0.name) == $0.name && (parent.port ?? $0.port) == $0.port
      }
      return Way(gateway: gateway, listeners: listeners, route: route, delegates: [], routeHosts: common.hostnames)
    }
  }

  private func object(_ reference: GatewayAPI.ObjectReference, from referrer: MeshObject) -> MeshObject? {
    reference.key(from: referrer.key.namespace).flatMap { objects[$0] }
  }

  private func gateway(of owner: MeshObject) -> MeshObject? {
    guard case .listenerSet(let set) = owner.spec else { return owner.key.kind == .kubernetesGateway ? owner : nil }
    return object(set.parent, from: owner)
  }

  // MARK: Policies

  /// Those that name or select one of the objects.
  ///
  /// - Parameter wholly: leaves out a login for another part than the HTTPS listener.
  func policies(on targets: [MeshObject], wholly: Bool = false) -> [MeshObject] {
    policies.filter { policy in targets.contains { isAttached(policy, to: $0, wholly: wholly) } }
  }

  /// The policies that can refuse a request, and the objects that have an access control in themselves.
  func guards(of way: Way) -> [ObjectKey] {
    let attached: [MeshObject] = policies(on: way.objects).filter { policy in
      if case .securityPolicy(let login) = policy.spec { return login.hasMethod }
      return policy.key.kind != .telemetry && policy.key.kind != .backendTrafficPolicy
    }
    let asksAuthorizer: Bool = Self.rules(of: way.route).contains(where: \.asksAuthorizer)
    return attached.map(\.key) + (asksAuthorizer ? [way.route.key] : [])
      + (way.listeners.contains(where: \.demandsCertificate) ? [way.gateway.key] : [])
  }

  /// Those that hold at the nodes' default gateways, whichever Gateway a request passes.
  var policiesOfDefaultGateway: [MeshObject] {
    let labels: [String: String] = GatewayDefinition.nodeDefault.labels
    return policies.filter { policy in
      guard let target = policy.policyTarget, target.selects(labels) else { return false }
      return target.singlesOut(labels) || [rootNamespace, GatewayDefinition.defaultNamespace].contains(policy.key.namespace)
    }
  }

  private static func rules(of route: MeshObject) -> [GatewayAPI.HTTPRule] {
    switch route.spec {
    case .httpRoute(let spec): spec.rules
    case .grpcRoute(let spec): spec.rules
    default: []
    }
  }

  private func isAttached(_ policy: MeshObject, to object: MeshObject, wholly: Bool) -> Bool {
    let key: ObjectKey = object.key
    let isBeside: Bool = policy.key.namespace == key.namespace
    switch policy.spec {
    case .securityPolicy(let spec):
      return isBeside
        && spec.targets.contains {
          $0.kind == key.kind && $0.name == key.name && (!wholly || ($0.section ?? "https") == "https")
        }
    case .backendTrafficPolicy(let spec):
      guard isBeside else { return false }
      return spec.targets.contains { $0.kind == key.kind && $0.name == key.name }
        || spec.selectors.contains { $0.kind == key.kind && $0.labels.matches(object.meta.labels) }
    default:
      let isOfRoot: Bool = policy.key.namespace == rootNamespace
      guard isBeside || isOfRoot, let target = policy.policyTarget, case .kubernetesGateway(let gateway) = object.spec,
        !target.selects(GatewayDefinition.nodeDefault.labels)
      else { return false }
      let isNamed: Bool = target.references.contains { reference in
        if reference.kind == "GatewayClass" { return isOfRoot && reference.name == gateway.className }
        return reference.kind == "Gateway" && isBeside && reference.name == key.name
      }
      return isNamed || target.singlesOut(GatewayAPI.Placement(gateway, key, of: object) { objects[$0] }.podLabels)
        || target.selectedGateway == key.name
    }
  }
}

extension GatewayWays.Backend {
  /// - Parameter node: an item of `backendRefs`, or Istio's `destination`.
  init(_ node: YAMLNode, in namespace: String) {
    let tree = DocumentTree(node)
    guard let host = tree["host"].text else {
      let name: String = tree["name"].text ?? ""
      let isService: Bool = (tree["kind"].text ?? "Service") == "Service"
      self.init(service: isService ? "\(name).\(tree["namespace"].text ?? namespace)" : name, port: tree["port"].number)
      return
    }
    // The domain is cut off again, so any will do.
    let full = HostName.resolve(host, namespace: namespace, domain: "local")
    let labels = full.split(separator: ".")
    let isService = labels.count > 2 && labels[2] == "svc"
    self.init(service: isService ? "\(labels[0]).\(labels[1])" : full, port: tree["port"]["number"].number)
  }
}
