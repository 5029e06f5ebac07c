import MeshObjects
import Primitives

extension Resource {
  /// The object with the values that a Kubernetes API server fills in, on which controllers rely. Istio's kinds have none.
  /// A custom resource stays as it is where its defaults would outgrow it.
  func defaulted(_ object: JSONValue, version: String? = nil) -> JSONValue {
    if let name = version ?? versions.first, let schema = schemas[name] {
      return schema.defaulted(object, room: KubernetesLimits.defaultsMax(reading: object.footprint)) ?? object
    }
    let rules = inertKind != nil ? DefaultRule.byInertKind[kind] : configurationKind.flatMap { DefaultRule.byKind[$0] }
    return (rules ?? []).reduce(object) { $1.applied(to: $0, at: $1.path[...]) }
  }
}

/// Values for the absent members of the objects at a path. A path runs through every item of an array.
private struct DefaultRule: Sendable {
  let path: [String]
  let values: @Sendable (JSONValue) -> [String: JSONValue]
  /// Whether `0` and `""` count as absent, as for the fields of Kubernetes' own kinds that are no pointers in Go.
  var replacesZero = false

  init(_ path: String, computed values: @escaping @Sendable (JSONValue) -> [String: JSONValue]) {
    self.path = path.split(separator: ".").map(String.init)
    self.values = values
  }

  init(_ path: String, _ values: [String: JSONValue]) { self.init(path) { _ in values } }

  var replacingZero: DefaultRule {
    var rule = self
    rule.replacesZero = true
    return rule
  }

  func applied(to value: JSONValue, at rest: ArraySlice<String>) -> JSONValue {
    if let items = value.array { return .array(items.map { applied(to: $0, at: rest) }) }
    guard var members = value.members else { return value }
    guard let name = rest.first else {
      members.merge(values(value)) { written, byDefault in
        replacesZero && (written == "" || written == .integer(0)) ? byDefault : written
      }
      return .object(members)
    }
    members[name] = members[name].map { applied(to: $0, at: rest.dropFirst()) }
    return .object(members)
  }

  static let byKind: [ObjectKind: [DefaultRule]] = [
    .service: [
      Self("spec", ["type": "ClusterIP", "sessionAffinity": "None"]), Self("spec.ports", ["protocol": "TCP"]),
      Self("spec.ports") { port in port["port"].map { ["targetPort": $0] } ?? [:] },
    ].map(\.replacingZero),
    .secret: [Self("", ["type": "Opaque"]).replacingZero],
    .endpoints: [Self("subsets.ports", ["protocol": "TCP"])],
    .endpointSlice: [Self("", ["endpoints": []]), Self("ports", ["name": "", "protocol": "TCP"])],
    .kubernetesGateway: listeners + gateway,
    .listenerSet: listeners + [Self("spec.parentRef", parent)],
    .httpRoute: route + httpMatches + filters,
    .grpcRoute: route + filters + [Self("spec.rules.matches.headers", exact), Self("spec.rules.matches.method", exact)],
    .tlsRoute: route, .tcpRoute: route, .udpRoute: route,
  ]

  /// The defaults that kubectl and Helm assume to be present, by inert kind.
  static let byInertKind: [String: [DefaultRule]] = [
    "Deployment": [oneReplica] + strategy("strategy", rolling: ["maxSurge": "25%", "maxUnavailable": "25%"]),
    "StatefulSet": [oneReplica] + strategy("updateStrategy", rolling: ["partition": .integer(0)]),
    "DaemonSet": strategy("updateStrategy", rolling: ["maxSurge": .integer(0), "maxUnavailable": .integer(1)]),
    "ReplicaSet": [oneReplica], "ReplicationController": [oneReplica],
    "Job": [Self("spec", ["backoffLimit": .integer(6), "parallelism": .integer(1)])],
    "CronJob": [Self("spec", ["suspend": false, "concurrencyPolicy": "Allow"])],
  ]

  private static let oneReplica = Self("spec", ["replicas": .integer(1)])

  private static func strategy(_ name: String, rolling: [String: JSONValue]) -> [DefaultRule] {
    [
      Self("spec", [name: [:]]), Self("spec.\(name)", ["type": "RollingUpdate"]).replacingZero,
      Self("spec.\(name)") { $0["type"] == "RollingUpdate" ? ["rollingUpdate": [:]] : [:] },
      Self("spec.\(name).rollingUpdate", rolling),
    ]
  }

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
