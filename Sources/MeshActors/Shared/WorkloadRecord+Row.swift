import Membership
import Primitives
import SnapshotModel

extension WorkloadRecord {
  public init(_ placed: Registry.PlacedWorkload, meshAddress: String, outboundPort: UInt16?) {
    let row = placed.row
    let health: EndpointHealth =
      switch row.health {
      case .starting: .starting
      // Only a workload that was healthy when its node was last seen is worth a try when nothing better is left.
      case .healthy: placed.isReachable ? .healthy : .unreachable
      case .unhealthy: .unhealthy
      case .leaving: .leaving
      }
    let labels = Dictionary(row.labels.map { ($0.key, $0.value) }) { first, _ in first }
    let hasPorts = !row.ports.isEmpty || OtherPorts.areReached(byLabels: labels)
    let hasService = hasPorts && !(row.isGateway && XDSRole(labels: labels) != nil)
    self.init(
      node: placed.owner, name: row.name.string, namespace: row.namespace.string,
      service: hasService ? row.service.string : nil, serviceAccount: row.serviceAccount.string,
      labels: labels, address: row.address,
      meshAddress: meshAddress, meshPort: placed.meshPort,
      ports: row.ports.map {
        WorkloadRecord.Port(
          name: $0.name, servicePort: $0.servicePort, port: $0.port, protocol: PortProtocol(rawValue: $0.appProtocol) ?? .auto)
      },
      locality: Locality(parsing: row.locality), weight: row.weight, health: health, isGateway: row.isGateway,
      outboundPort: outboundPort)
    checkedServices = FailoverLabels.results(in: labels).filter { (try? DNSLabel($0.key)) != nil }
  }
}
