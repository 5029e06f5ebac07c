import Membership
import Primitives
import SnapshotModel

extension WorkloadRecord {
  public init(_ placed: Registry.PlacedWorkload, meshAddress: String, outboundPort: UInt16?) {
    let entry = placed.entry
    let health: EndpointHealth =
      switch entry.health {
      case .starting: .starting
      // Only a workload that was healthy when its node was last seen is used as a last resort.
      case .healthy: placed.isReachable ? .healthy : .unreachable
      case .unhealthy: .unhealthy
      case .leaving: .leaving
      }
    let labels = entry.selectableLabels
    let hasPorts = !entry.ports.isEmpty || OtherPorts.areReached(byLabels: labels)
    let hasService = hasPorts && !(entry.isGateway && XDSRole(labels: labels) != nil)
    self.init(
      node: placed.owner, name: entry.name.string, namespace: entry.namespace.string,
      service: hasService ? entry.service.string : nil, serviceAccount: entry.serviceAccount.string,
      labels: labels, address: entry.address,
      meshAddress: meshAddress, meshPort: placed.meshPort,
      ports: entry.ports.map {
        WorkloadRecord.Port(
          name: $0.name, servicePort: $0.servicePort, port: $0.port, protocol: PortProtocol(rawValue: $0.appProtocol) ?? .auto)
      },
      locality: Locality(parsing: entry.locality), weight: entry.weight, health: health, isGateway: entry.isGateway,
      outboundPort: outboundPort)
    checkedServices = FailoverLabels.results(in: labels).filter { (try? DNSLabel($0.key)) != nil }
  }
}

extension WorkloadRegistryEntry {
  /// The labels that selectors see, with the canonical ones.
  public var selectableLabels: [String: String] {
    var all = Dictionary(labels.map { ($0.key, $0.value) }) { first, _ in first }
    let canonical = CanonicalLabels(of: name.string, all)
    all[CanonicalLabels.nameKey] = canonical.name
    // Gateways get no revision label, or a policy in any namespace that selects revision `latest` would match them.
    if !isGateway { all[CanonicalLabels.revisionKey] = canonical.revision }
    return all
  }
}
