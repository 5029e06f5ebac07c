import Primitives

/// Small configurations whose routes mostly name things that exist, so that it depends on the client whether they are found.
struct DrawnRoutes {
  var random: SeededGenerator

  static let namespaces = ["a", "b", "c"]

  static func object(
    _ kind: String, _ name: String, _ namespace: String, _ spec: String, version: String? = nil, meta: String = ""
  )
    -> String
  {
    let version = version ?? (kind == "Service" ? "v1" : "networking.istio.io/v1")
    return
      "{apiVersion: \(version), kind: \(kind), metadata: {name: \(name), namespace: \(namespace)\(meta)}, spec: {\(spec)}}\n---\n"
  }

  static func mesh(_ settings: String) -> String {
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: \"{\(settings)}\"}}\n---\n"
  }

  /// These leave out the namespaces that `hiding` labels.
  static let selectors = "discoverySelectors: [{matchExpressions: [{key: hidden, operator: DoesNotExist}]}]"

  static func hiding(_ namespace: String) -> String {
    "{apiVersion: v1, kind: Namespace, metadata: {name: \(namespace), labels: {hidden: 'yes'}}}\n---\n"
  }

  private mutating func one(of texts: [String]) -> String { texts[Int(random.below(UInt64(texts.count)))] }
  private mutating func isRare(_ odds: UInt64) -> Bool { random.below(odds) == 0 }
  private mutating func rarely(_ odds: UInt64, _ texts: String...) -> String { isRare(odds) ? one(of: texts) : "" }
  private mutating func namespace() -> String { one(of: Self.namespaces) }
  private mutating func scopes() -> String { one(of: ["'*'", "'.'", "'.'", "b", "b, istio-system", "a, c"]) }
  private mutating func exportTo() -> String { isRare(4) ? ", exportTo: [\(scopes())]" : "" }

  mutating func mesh() -> String {
    let names = ["Service", "VirtualService", "DestinationRule"].filter { _ in isRare(4) }
    var settings = names.map { "default\($0)ExportTo: [\(one(of: ["'.'", "'.', istio-system"]))]" }
    if isRare(3) { settings.append(Self.selectors) }
    return Self.mesh(settings.joined(separator: ", "))
  }

  mutating func teams() -> Set<String> { isRare(4) ? [namespace()] : [] }

  mutating func objects() -> String {
    var text = Self.hiding(namespace())
    for namespace in Self.namespaces {
      let annotation = isRare(5) ? ", annotations: {networking.istio.io/exportTo: '\(one(of: [".", "*", "b,.", "c"]))'}" : ""
      let more = rarely(6, ", {port: 81, name: http-b}", ", {port: 53, name: dns, protocol: UDP}")
      text += Self.object("Service", "s", namespace, "ports: [{port: 80, name: http}\(more)]", meta: annotation)
      text += Self.object(
        "DestinationRule", "s", isRare(5) ? self.namespace() : namespace,
        "host: s.\(namespace).svc.cluster.local, subsets: [{name: v1}]\(exportTo())"
      ).replacing("name: s,", with: "name: s\(namespace),")
    }
    text += Self.object("Service", "alias", "a", "type: ExternalName, externalName: s.b.svc.cluster.local, ports: [{port: 80}]")
    for index in 0..<3 {
      let port = isRare(3) ? 81 : 80
      text += Self.object(
        "ServiceEntry", "e\(index)", namespace(),
        "hosts: ['\(isRare(6) ? "*" : "e").example'], ports: [{number: \(port), name: http, protocol: HTTP}]\(exportTo())")
    }
    if isRare(2) {
      let scope = isRare(3) ? ", workloadSelector: {matchLabels: {version: v1}}" : exportTo()
      text += Self.object(
        "DestinationRule", "other", one(of: Self.namespaces + ["istio-system"]),
        "host: '\(one(of: ["*.cluster.local", "e.example", "s"]))', subsets: [{name: \(one(of: ["v1", "v2"]))}]\(scope)")
    }
    if isRare(3) {
      let selector = rarely(2, ", workloadSelector: {labels: {version: v2}}")
      text += Self.object(
        "Sidecar", "scope", one(of: Self.namespaces + ["istio-system"]),
        "egress: [{hosts: ['./*', '\(namespace())/*']}]\(selector)")
    }
    return text + virtualServices() + httpRoutes()
  }

  private mutating func destination() -> String {
    let host = one(of: [
      "s", "s", "s.a.svc.cluster.local", "s.b.svc.cluster.local", "run.b.svc.cluster.local", "e.example",
      "alias.a.svc.cluster.local",
    ])
    let port = isRare(3) ? "" : ", port: {number: \(isRare(12) ? 81 : 80)}"
    return "{host: \(isRare(20) ? "nobody" : host)\(port)\(rarely(4, ", subset: v1", ", subset: v1", ", subset: v2"))}"
  }

  private mutating func route() -> String { "route: [{destination: \(destination())}]" }

  private mutating func httpRule(matching: String = "") -> String {
    let mirror = isRare(8) ? ", mirror: \(destination())" : isRare(8) ? ", mirrors: [{destination: \(destination())}]" : ""
    return "{\(matching)\(route())\(mirror)}"
  }

  private mutating func virtualServices() -> String {
    let home = namespace()
    let servers = [
      "{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['*']}",
      "{port: {number: 8081, name: tcp, protocol: TCP}, hosts: ['*']}",
      "{port: {number: 8443, name: tls, protocol: TLS}, hosts: ['*'], tls: {mode: PASSTHROUGH}}",
    ]
    var text = Self.object(
      "Gateway", "door", home,
      "selector: {istio: \(isRare(3) ? "edge" : "ingressgateway")}, servers: [\(servers.joined(separator: ", "))]")
    let delegate = namespace()
    text += Self.object("VirtualService", "part", delegate, "http: [\(httpRule())]\(exportTo())")
    for index in 0..<3 {
      let gateways = one(of: ["mesh", "\(home)/door", "mesh, \(home)/door"])
      let condition = rarely(
        4, "sourceNamespace: b", "sourceLabels: {version: v2}", "gateways: [\(gateways.prefix { $0 != "," })]")
      let rules: String
      switch random.below(6) {
      case 0: rules = "tcp: [{\(route())}]"
      case 1: rules = "tls: [{match: [{sniHosts: [h\(index).example]}], \(route())}]"
      case 2: rules = "http: [{delegate: {name: part, namespace: \(delegate)}}]"
      default: rules = "http: [\(httpRule(matching: condition.isEmpty ? "" : "match: [{\(condition)}], "))]"
      }
      // Everyone sees the host, so every client that gets the rules has a reason to call it.
      let ports = "{number: 80, name: http, protocol: HTTP}, {number: 443, name: tls, protocol: TLS}"
      text += Self.object("ServiceEntry", "h\(index)", "a", "hosts: [h\(index).example], exportTo: ['*'], ports: [\(ports)]")
      text += Self.object(
        "VirtualService", "v\(index)", namespace(), "hosts: [h\(index).example], gateways: [\(gateways)], \(rules)\(exportTo())"
      )
    }
    return text
  }

  private mutating func backend() -> String {
    if isRare(5) { return "{group: networking.istio.io, kind: Hostname, name: e.example, port: 80}" }
    return
      "{name: \(isRare(12) ? "alias" : "s")\(rarely(3, ", namespace: a", ", namespace: b")), port: \(isRare(12) ? 81 : 80)}"
  }

  private mutating func httpRoutes() -> String {
    let version = "gateway.networking.k8s.io/v1"
    let listener = "{name: http, port: 9090, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}"
    var text = Self.object("Gateway", "front", "a", "gatewayClassName: istio, listeners: [\(listener)]", version: version)
    text += Self.object(
      "ReferenceGrant", "grant", namespace(),
      "from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: \(namespace())}], to: [{group: '', kind: Service}]",
      version: "gateway.networking.k8s.io/v1beta1")
    let parents = ["{name: front, namespace: a}", "{group: '', kind: Service, name: s\(rarely(3, ", namespace: c"))}"]
    for (index, parent) in parents.enumerated() {
      let mirror = isRare(5) ? ", filters: [{type: RequestMirror, requestMirror: {backendRef: \(backend())}}]" : ""
      text += Self.object(
        "HTTPRoute", "r\(index)", namespace(), "parentRefs: [\(parent)], rules: [{backendRefs: [\(backend())]\(mirror)}]",
        version: version)
    }
    return text
  }
}
