import MeshObjects
import Primitives

extension Resource {
  /// The object with the values that a Kubernetes API server fills in, on which controllers rely. Istio's kinds have none.
  /// A custom resource stays as it is where its defaults would outgrow it.
  func defaulted(_ object: JSONValue, version: String? = nil) -> JSONValue {
    if let name = version ?? versions.first, let schema = schemas[name] {
      return schema.defaulted(object, room: KubernetesLimits.defaultsMax(reading: object.footprint)) ?? object
    }
    guard let kind = configurationKind, let rules = DefaultRule.byKind[kind] else { return object }
    return rules.reduce(object) { $1.applied(to: $0, at: $1.path[...]) }
  }
}

/// Values for the absent members of the objects at a path. A path runs through every item of an array.
private struct DefaultRule: Sendable {
  let path: [String]
  let values: @Sendable (JSONValue) -> [String: JSONValue]

  init(_ path: String, computed values: @escaping @Sendable (JSONValue) -> [String: JSONValue]) {
    self.path = path.split(separator: ".").map(String.init)
    self.values = values
  }

  init(_ path: String, _ values: [String: JSONValue]) { self.init(path) { _ in values } }

  func applied(to value: JSONValue, at rest: ArraySlice<String>) -> JSONValue {
    if let items = value.array { return .array(items.map { applied(to: $0, at: rest) }) }
    guard var members = value.members else { return value }
    guard let name = rest.first else { return .object(members.merging(values(value)) { written, _ in written }) }
    members[name] = members[name].map { applied(to: $0, at: rest.dropFirst()) }
    return .object(members)
  }

  static let byKind: [ObjectKind: [DefaultRule]] = [
    .service: [
      Self("spec", ["type": "ClusterIP", "sessionAffinity": "None"]), Self("spec.ports", ["protocol": "TCP"]),
      Self("spec.ports") { port in port["port"].map { ["targetPort": $0] } ?? [:] },
    ],
    .secret: [Self("", ["type": "Opaque"])],
    .endpoints: [Self("subsets.ports", ["protocol": "TCP"])],
    .endpointSlice: [Self("", ["endpoints": []]), Self("ports", ["name": "", "protocol": "TCP"])],
    .kubernetesGateway: listeners + gateway,
    .listenerSet: listeners + [Self("spec.parentRef", parent)],
    .httpRoute: route + httpMatches + filters,
    .grpcRoute: route + filters + [Self("spec.rules.matches.headers", exact), Self("spec.rules.matches.method", exact)],
    .tlsRoute: route, .tcpRoute: route, .udpRoute: route,
  ]

  private static let parent: [String: JSONValue] = ["group": .string(GatewayAPI.group), "kind": "Gateway"]
  private static let service: [String: JSONValue] = ["group": "", "kind": "Service"]
  private static let secret: [String: JSONValue] = ["group": "", "kind": "Secret"]
  private static let exact: [String: JSONValue] = ["type": "Exact"]

  private static let gateway = [
    Self("spec.addresses", ["type": "IPAddress"]),
    Self("spec.allowedListeners", ["namespaces": [:]]),
    Self("spec.allowedListeners.namespaces", ["from": "None"]),
    Self("spec.tls.backend.clientCertificateRef", secret),
    Self("spec.tls.frontend.default.validation", ["mode": "AllowValidOnly"]),
    Self("spec.tls.frontend.perPort.tls.validation", ["mode": "AllowValidOnly"]),
  ]
  private static let listeners = [
    Self("spec.listeners", ["allowedRoutes": [:]]),
    Self("spec.listeners.allowedRoutes", ["namespaces": [:]]),
    Self("spec.listeners.allowedRoutes.namespaces", ["from": "Same"]),
    Self("spec.listeners.allowedRoutes.kinds", ["group": .string(GatewayAPI.group)]),
    Self("spec.listeners.tls", ["mode": "Terminate"]),
    Self("spec.listeners.tls.certificateRefs", secret),
  ]
  private static let route = [
    Self("spec.parentRefs", parent), Self("spec.rules.backendRefs", service),
    Self("spec.rules.backendRefs", ["weight": .integer(1)]),
  ]
  private static let httpMatches = [
    Self("spec", ["rules": [[:]]]),
    Self("spec.rules", ["matches": [[:]]]),
    Self("spec.rules.matches", ["path": [:]]),
    Self("spec.rules.matches.path", ["type": "PathPrefix", "value": "/"]),
    Self("spec.rules.matches.headers", exact),
    Self("spec.rules.matches.queryParams", exact),
  ]
  private static let filters = ["spec.rules.filters", "spec.rules.backendRefs.filters"].flatMap { path -> [DefaultRule] in
    [
      Self("\(path).cors", ["maxAge": .integer(5)]),
      Self("\(path).requestMirror.backendRef", service),
      Self("\(path).requestMirror.fraction", ["denominator": .integer(100)]),
      Self("\(path).requestRedirect", ["statusCode": .integer(302)]),
    ]
  }
}
