import SnapshotModel

/// The properties of a gateway workload on one node that determine which Gateways it serves, and at which addresses.
public struct GatewaySite: Hashable, Sendable, Codable {
  public var name: String
  public var namespace: String
  public var labels: [String: String]
  var serviceAccount = ""
  /// The addresses of its node.
  public var hosts: [String]
  /// Maps the ports of the gateway's own service to the ports that it opens.
  public var targetPorts: [UInt16: UInt16]
  private var namedPorts: [String: UInt16] = [:]

  public init(name: String, namespace: String, labels: [String: String], hosts: [String], targetPorts: [UInt16: UInt16] = [:]) {
    self.name = name
    self.namespace = namespace
    self.labels = labels
    self.hosts = hosts
    self.targetPorts = targetPorts
  }

  public init(_ record: WorkloadRecord, hosts: [String]) {
    let ports = record.isNodeGateway ? record.ports.compactMap { port in port.servicePort.map { ($0, port.port) } } : []
    self.init(
      name: record.name, namespace: record.namespace, labels: record.labels, hosts: hosts,
      targetPorts: Dictionary(ports) { first, _ in first })
    serviceAccount = record.serviceAccount
    namedPorts = Dictionary(record.ports.map { ($0.name, $0.port) }) { first, _ in first }
  }

  /// The addresses on which the gateway listens.
  public var addresses: [String] {
    let own = GatewayLabels.addresses(labels)
    return own.isEmpty ? hosts : own
  }

  /// Services with this label do not translate the ports of Istio's Gateways. Knative needs that for its second Service at port 80.
  package static let untranslatedLabel = "experimental.istio.io/disable-gateway-port-translation"

  /// Maps a Service port to the port that this gateway opens. Nil if the Service does not select it or lacks that port.
  func targetPort(_ number: UInt16, of service: KubernetesService, in namespace: String) -> UInt16? {
    guard isSelected(by: service, in: namespace), let port = service.ports.first(where: { $0.port == number && !$0.isUDP })
    else { return nil }
    if case .int(let target)? = port.targetPort { return UInt16(clamping: target) }
    if case .string(let name)? = port.targetPort, let target = namedPorts[name] { return target }
    return targetPorts[number] ?? number
  }

  /// The port that it opens for a server of Istio's Gateway.
  func port(ofServer number: UInt16, behind services: [StoredObject]) -> UInt16 {
    for stored in services where stored.object.meta.labels[Self.untranslatedLabel] == nil {
      guard case .service(let service) = stored.object.spec else { continue }
      if let target = targetPort(number, of: service, in: stored.key.namespace) { return target }
    }
    return targetPorts[number] ?? number
  }

  /// Whether Istio Gateways in namespace `other` may select this workload. Those of its own namespace always may.
  ///
  /// Across namespaces, a team's Gateways select nothing. Nor can a team's own gateway be selected: the team controls its labels,
  /// and could attract others' Gateways or the Secrets of Ingresses.
  package func mayBeConfigured(from other: String, teams: Set<String>) -> Bool {
    let hasLabelsOfTeam = teams.contains(namespace) && labels[GatewayLabels.gatewayName] != nil
    return other == namespace || (!teams.contains(other) && !hasLabelsOfTeam)
  }

  func isSelected(by service: KubernetesService, in namespace: String) -> Bool {
    namespace == self.namespace && !service.selector.isEmpty && Labels.match(service.selector, labels)
  }
}
