import MeshObjects
import Primitives

/// A column of `kubectl get`, after the name.
struct Column: Sendable {
  let name: String
  /// `date` is shown as an age.
  var type = "string"
  /// Shown only by `-o wide`.
  var isWide = false
  let value: @Sendable (JSONValue) -> JSONValue?

  static let age = Column("Age", ".metadata.creationTimestamp", type: "date")

  var definition: JSONValue {
    ["name": .string(name), "type": .string(type), "format": "", "description": "", "priority": .integer(isWide ? 1 : 0)]
  }

  func cell(of object: JSONValue, at now: Int64) -> JSONValue {
    let found = value(object)
    if type == "date" { return .string(Timestamp.age(of: found, at: now)) }
    let text = found?.plainText ?? ""
    guard text.utf8.count <= KubernetesLimits.cellBytesMax else {
      return .string(String(decoding: text.utf8.prefix(KubernetesLimits.cellBytesMax), as: UTF8.self) + "…")
    }
    return type == "string" ? .string(text) : found ?? .null
  }
}

extension Column {
  init(_ name: String, _ jsonPath: String, type: String = "string", isWide: Bool = false) {
    let path = JSONPath(jsonPath)
    self.init(name: name, type: type, isWide: isWide) { object in
      let found = path.values(in: object)
      return found.count > 1 ? Self.joined(found.map(\.plainText)) : found.first
    }
  }

  init(printerColumn column: JSONValue) {
    self.init(
      column.string(at: "name"), column.string(at: "jsonPath"), type: column.string(at: "type"),
      isWide: (column["priority"]?.unsigned ?? 0) > 0)
  }

  private static func joined(_ texts: [String]) -> JSONValue {
    .string(texts.isEmpty ? "<none>" : texts.joined(separator: ","))
  }
  private static func condition(_ type: String) -> Column { Column(type, ".status.conditions[?(@.type==\"\(type)\")].status") }
  private static func isReady(_ object: JSONValue) -> Bool {
    object.items(at: "status", "conditions").first?["status"] == "True"
  }
  private static let dataCount = Column(name: "Data") { .integer($0["data"]?.members?.count ?? 0) }

  static func builtIn(for resource: Resource) -> [Column] {
    var columns = resource.configurationKind.map(columns(of:)) ?? columns(ofOther: resource)
    if let inert = resource.inertKind, columns.isEmpty {
      let effect = if inert.isGuard { "not enforced" } else if inert == .job { "not run" } else { "none" }
      columns = [Column(name: "Effect") { _ in .string(effect) }]
    }
    return columns.filter { !$0.isWide } + [age] + columns.filter(\.isWide)
  }

  private static func columns(of kind: ObjectKind) -> [Column] {
    switch kind {
    case .virtualService: [Column("Gateways", ".spec.gateways"), Column("Hosts", ".spec.hosts")]
    case .gateway: [Column("Ports", ".spec.servers[*].port.number"), Column("Hosts", ".spec.servers[*].hosts[*]")]
    case .destinationRule: [Column("Host", ".spec.host")]
    case .serviceEntry:
      [Column("Hosts", ".spec.hosts"), Column("Location", ".spec.location"), Column("Resolution", ".spec.resolution")]
    case .workloadEntry: [Column("Address", ".spec.address")]
    case .peerAuthentication: [Column("Mode", ".spec.mtls.mode")]
    case .authorizationPolicy: [Column("Action", ".spec.action")]
    case .gatewayClass: [Column("Controller", ".spec.controllerName"), condition("Accepted")]
    case .kubernetesGateway:
      [Column("Class", ".spec.gatewayClassName"), Column("Address", ".status.addresses[*].value"), condition("Programmed")]
    case .httpRoute, .grpcRoute: [Column("Hostnames", ".spec.hostnames")]
    case .ipAddressPool: [Column("Addresses", ".spec.addresses")]
    case .l2Advertisement: [Column("IPAddressPools", ".spec.ipAddressPools"), Column("Interfaces", ".spec.interfaces")]
    case .service: service
    case .namespace: [Column("Status", ".status.phase")]
    case .secret: [Column("Type", ".type"), dataCount]
    case .configMap: [dataCount]
    case .endpoints: [Column(name: "Endpoints") { joined($0.items(at: "subsets").flatMap(socketAddresses)) }]
    case .endpointSlice:
      [
        Column("AddressType", ".addressType"), Column("Ports", ".ports[*].port"),
        Column("Endpoints", ".endpoints[*].addresses[*]"),
      ]
    case .issuer, .clusterIssuer: [condition("Ready")]
    case .certificate: [condition("Ready"), Column("Secret", ".spec.secretName"), Column("Expires", ".status.notAfter")]
    case .ingress: [Column("Class", ".spec.ingressClassName"), Column("Hosts", ".spec.rules[*].host")]
    default: []
    }
  }

  private static func columns(ofOther resource: Resource) -> [Column] {
    switch resource.kind {
    case "Node":
      [
        Column(name: "Status") { node in
          let readiness = isReady(node) ? "Ready" : "NotReady"
          return joined(node[at: "spec", "unschedulable"] == true ? [readiness, "SchedulingDisabled"] : [readiness])
        }, Column("Internal-IP", ".status.addresses[0].address"),
      ]
    case "Pod":
      [
        Column(name: "Ready") { isReady($0) ? "1/1" : "0/1" },
        Column(name: "Status") { $0[at: "status", "reason"] ?? $0[at: "status", "phase"] },
        Column("IP", ".status.podIP", isWide: true), Column("Node", ".spec.nodeName", isWide: true),
      ]
    case "DaemonSet": [Column("Desired", ".status.desiredNumberScheduled"), Column("Ready", ".status.numberReady")]
    case "Deployment", "StatefulSet", "ReplicaSet", "ReplicationController":
      [
        Column(name: "Ready") {
          "\($0[at: "status", "readyReplicas"]?.unsigned ?? 0)/\($0[at: "spec", "replicas"]?.unsigned ?? 0)"
        },
        Column("Available", ".status.availableReplicas"),
      ]
    case "Event":
      [
        Column("Type", ".type"), Column("Reason", ".reason"),
        Column(name: "Object") { ($0["involvedObject"] ?? $0["regarding"])?["name"] },
        Column(name: "Message") { $0["message"] ?? $0["note"] },
      ]
    case "Lease": [Column("Holder", ".spec.holderIdentity")]
    default: []
    }
  }

  private static let service = [
    Column("Type", ".spec.type"), Column("Cluster-IP", ".spec.clusterIP"),
    Column(name: "Port(s)") { service in
      joined(service.items(at: "spec", "ports").map { "\($0["port"]?.plainText ?? "")/\($0.string(at: "protocol"))" })
    },
    Column(name: "Selector", isWide: true) { service in
      joined((service[at: "spec", "selector"]?.members ?? [:]).map { "\($0.key)=\($0.value.plainText)" }.sorted())
    },
  ]

  private static func socketAddresses(of subset: JSONValue) -> [String] {
    let all = subset.items(at: "addresses").lazy.map { $0.string(at: "ip") }.flatMap { ip in
      subset.items(at: "ports").lazy.map { "\(ip.contains(":") ? "[\(ip)]" : ip):\($0["port"]?.plainText ?? "")" }
    }
    // There are addresses × ports entries, and a cell shows only the first few.
    return Array(all.prefix(KubernetesLimits.cellBytesMax / 4))
  }
}
