/// A route's reference to a service, as written in the object.
struct WrittenDestination {
  enum Form {
    /// `destination` of a VirtualService.
    case virtualService
    /// A reference of the Gateway API.
    case backend(GatewayAPI.ObjectReference, isUDP: Bool)
    case ingress
  }

  let form: Form
  let path: FieldPath
  /// A short name is completed with the route's namespace.
  let name: String
  var port: Int?
  var subset: String?
  /// The match conditions of the enclosing VirtualService rule, which may restrict it to certain clients.
  var matches: [DocumentTree] = []
  /// Whether the destination receives requests, as opposed to connections or mirrored requests.
  var getsRequests: Bool = false

  var hostPath: FieldPath { if case .virtualService = form { path / "host" } else { path / "name" } }
  var portPath: FieldPath { if case .ingress = form { path / "port" / "number" } else { path / "port" } }

  /// The status that requests get while the host is missing.
  var status: Int { if case .backend = form { 500 } else { 503 } }
}

extension WrittenDestination {
  static func all(ofVirtualService spec: DocumentTree) -> [WrittenDestination] {
    var found: [WrittenDestination] = []
    for list in ["http", "tls", "tcp"] {
      for (index, rule) in spec[list].items.enumerated() {
        let path = (FieldPath.spec / list)[index]
        let matches = rule["match"].items
        func add(_ tree: DocumentTree, at path: FieldPath, getsRequests: Bool = false) {
          found.append(
            WrittenDestination(
              form: .virtualService, path: path, name: tree["host"].text ?? "", port: tree["port"]["number"].number,
              subset: tree["subset"].text.flatMap { $0.isEmpty ? nil : $0 }, matches: matches, getsRequests: getsRequests))
        }
        for (position, item) in rule["route"].items.enumerated() {
          add(item["destination"], at: (path / "route")[position] / "destination", getsRequests: list == "http")
        }
        if rule["mirror"].exists { add(rule["mirror"], at: path / "mirror") }
        for (position, item) in rule["mirrors"].items.enumerated() {
          add(item["destination"], at: (path / "mirrors")[position] / "destination")
        }
      }
    }
    return found
  }

  static func all(of object: MeshObject, domain: String) -> [WrittenDestination] {
    switch object.spec {
    case .virtualService: all(ofVirtualService: DocumentTree(object.tree)["spec"])
    case .ingress(let ingress): all(of: ingress)
    default: GatewayAPI.Topology.route(StoredObject(object, created: 0)).map { all(of: $0, domain: domain) } ?? []
    }
  }

  static func all(of route: GatewayAPI.Topology.Route, domain: String) -> [WrittenDestination] {
    references(of: route).compactMap { reference, path in
      reference.host(from: route.key.namespace, domain: domain).map { host in
        WrittenDestination(
          form: .backend(reference, isUDP: route.key.kind == .udpRoute), path: path, name: host,
          port: reference.port.map { Int($0) })
      }
    }
  }

  /// The backends and mirrors of a route, whatever their kind.
  static func references(of route: GatewayAPI.Topology.Route) -> [(reference: GatewayAPI.ObjectReference, path: FieldPath)] {
    var found: [(reference: GatewayAPI.ObjectReference, path: FieldPath)] = []
    func add(_ reference: GatewayAPI.ObjectReference, at path: FieldPath) { found.append((reference, path)) }
    func addMirrors(among filters: [GatewayAPI.Filter], at path: FieldPath) {
      for case (let position, .mirror(let mirror)) in filters.enumerated() {
        add(mirror.backend, at: (path / "filters")[position] / "requestMirror" / "backendRef")
      }
    }
    for (index, backends) in (route.rules.map(\.backends) + route.connectionRules.map(\.backends)).enumerated() {
      let path = (FieldPath.spec / "rules")[index]
      for (position, backend) in backends.enumerated() {
        add(backend.reference, at: (path / "backendRefs")[position])
        addMirrors(among: backend.filters, at: (path / "backendRefs")[position])
      }
      if index < route.rules.count { addMirrors(among: route.rules[index].filters, at: path) }
    }
    return found
  }

  static func all(of ingress: Ingress) -> [WrittenDestination] {
    var found: [WrittenDestination] = []
    func add(_ backend: Ingress.Backend?, at path: FieldPath) {
      guard let backend else { return }
      var destination = WrittenDestination(form: .ingress, path: path / "service", name: backend.service)
      if case .number(let port) = backend.port { destination.port = Int(port) }
      found.append(destination)
    }
    add(ingress.defaultBackend, at: .spec / "defaultBackend")
    for (position, rule) in ingress.rules.enumerated() {
      let paths = (.spec / "rules")[position] / "http" / "paths"
      for (item, path) in rule.paths.enumerated() { add(path.backend, at: paths[item] / "backend") }
    }
    return found
  }
}
