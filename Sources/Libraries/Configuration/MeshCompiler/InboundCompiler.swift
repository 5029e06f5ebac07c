import MeshObjects
import Primitives
import SnapshotModel

/// Compiles the inbound clusters for this node's applications, from the ports and connection limits in their Sidecar resources
/// (Istio, Sidecar).
struct InboundCompiler {
  let sidecars: SidecarIndex
  let rules: DestinationRuleIndex
  let services: ChunkedArray<Service>
  @Shared var settings: MeshSettings

  /// Returns the inbound cluster for the port at `index`, or nil if no override or limit applies to that port.
  func cluster(_ workload: LocalWorkload, _ record: WorkloadRecord, port index: Int, client: ClientScope) -> Cluster? {
    let port = record.ports[index]
    let sidecar = sidecars.scope(of: client)?.sidecar
    let ingress = sidecar?.ingress.first { $0.port.number == port.port }
    let limits = ingress?.connectionPool ?? sidecar?.inboundConnectionPool ?? rule(workload, port: index, client)
    let calledAt = settings.applicationAddress(of: record)
    // Nil if the application is called at the address and port with which it registered.
    let address = ingress?.address(of: record) ?? (calledAt == record.address ? nil : (calledAt, port.port))
    let patches = client.clusterSettings(for: "inbound|\(port.port)||", isInbound: true)
    if limits == nil && address == nil && (patches.isEmpty || record.isGateway) { return nil }
    var cluster = inboundCluster(workload, record, port.port, port.protocol, position: index, address, limits)
    for setting in patches { cluster.apply(setting) }
    return cluster
  }

  /// A destination for a port that a Sidecar opens, whether or not the application was registered with it.
  func cluster(_ workload: LocalWorkload, _ record: WorkloadRecord, ingress: Sidecar.Ingress, client: ClientScope) -> Cluster {
    let address = ingress.address(of: record)
    let position =
      record.ports.firstIndex { $0.port == ingress.port.number } ?? record.ports.firstIndex { $0.port == address?.port }
    let sidecar = sidecars.scope(of: client)?.sidecar
    let limits =
      ingress.connectionPool ?? sidecar?.inboundConnectionPool ?? position.flatMap { rule(workload, port: $0, client) }
    let written = ingress.port.protocol.isEmpty ? nil : ingress.port.protocol
    var spoken = ProtocolSelection.select(
      appProtocol: written, name: ingress.port.name, number: ingress.port.number)
    // HTTPS that is terminated here reaches the application as HTTP.
    if ingress.tls != nil, spoken == .https { spoken = .http }
    var cluster = inboundCluster(workload, record, ingress.port.number, spoken, position: position, address, limits)
    for setting in client.clusterSettings(for: cluster.name, isInbound: true) { cluster.apply(setting) }
    return cluster
  }

  private func inboundCluster(
    _ workload: LocalWorkload, _ record: WorkloadRecord, _ port: UInt16, _ spoken: PortProtocol, position: Int?,
    _ address: (host: String, port: UInt16)?, _ limits: DestinationRule.ConnectionPool?
  ) -> Cluster {
    let key = "inbound/\(record.key):\(port)"
    let place = Endpoint.Place(
      key: EndpointCompiler.key(key), address: address?.host ?? record.address, port: address?.port ?? port,
      workload: workload.workload, isLocal: true, mesh: nil, locality: record.locality)
    let service = position.flatMap { workload.services.indices.contains($0) ? workload.services[$0] : nil }
    return Cluster(
      name: "inbound|\(port)||", service: service,
      host: record.address, port: port, subset: nil, protocol: spoken, discovery: .listed,
      endpoints: [Endpoint(place, weight: 1, health: .healthy)], loadBalancer: LoadBalancerPolicy(),
      connectionPool: TrafficPolicyCompiler(settings: settings).connectionPool(limits), outlierDetection: nil, tls: .disabled,
      destinationRule: nil)
  }

  /// The connection settings from the service's own DestinationRule: port-level if present, otherwise top-level.
  private func rule(_ workload: LocalWorkload, port index: Int, _ client: ClientScope) -> DestinationRule.ConnectionPool? {
    guard workload.services.indices.contains(index), let service = workload.services[index], services.indices.contains(service)
    else { return nil }
    let target = services[service]
    let rule = rules.rule(forHost: target.host, serviceNamespace: target.namespace, client: client)
    let number = workload.servicePorts.indices.contains(index) ? workload.servicePorts[index] : nil
    return TrafficPolicyCompiler.blocks(rule, subset: nil, port: number ?? workload.ports[index].port).connectionPool
  }
}

extension Sidecar.Ingress {
  /// Builds the listener for this Sidecar `ingress` entry, which is opened in addition to the node's mutual TLS port.
  func listener(
    of record: WorkloadRecord, speaks: PortProtocol, cluster: Int, _ settings: MeshSettings
  ) -> WorkloadListener {
    let tls = tls.map {
      ServerTLS($0, credentials: CredentialIndex(SecretTable([]), namespace: ""), defaults: settings.snapshot.tlsDefaults)
    }
    return WorkloadListener(
      bind: bind ?? record.address, port: port.number, role: .inbound(speaks: speaks, cluster: cluster, tls: tls))
  }

  /// Where the application listens: `127.0.0.1:8080`, or the workload's own address and a port of it.
  fileprivate func address(of record: WorkloadRecord) -> (host: String, port: UInt16)? {
    if let defaultEndpoint, defaultEndpoint.hasPrefix("unix://") { return (defaultEndpoint, 0) }
    guard let defaultEndpoint, let colon = defaultEndpoint.lastIndex(of: ":"),
      let port = UInt16(defaultEndpoint[defaultEndpoint.index(after: colon)...])
    else { return nil }
    switch defaultEndpoint[..<colon] {
    case "127.0.0.1": return ("127.0.0.1", port)
    case "[::1]": return ("::1", port)
    default: return (record.address, port)
    }
  }
}
