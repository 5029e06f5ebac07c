import MeshObjects
import Primitives
import SnapshotModel

// As in Istio, calls to a gateway's Service go directly to the gateway's own ports and bypass the node's mutual TLS port. The
// Gateway's server determines TLS.

extension WorkloadRecord {
  /// The port that a gateway opens for a port of a service in front of it.
  func gatewayPort(for entry: ServiceCatalog.Entry, port index: Int) -> UInt16 {
    let number = entry.service.ports[index].number
    switch entry.targets[index] {
    case .int(let target): return UInt16(clamping: target)
    case .string(let name): return ports.first { $0.name == name }?.port ?? ownGatewayPort(for: number)
    case nil: return ownGatewayPort(for: number)
    }
  }

  /// Maps a port of the service named after this gateway to the port that the gateway opens.
  func ownGatewayPort(for number: UInt16) -> UInt16 {
    isNodeGateway ? ports.first { $0.servicePort == number }?.port ?? number : number
  }

  /// The address at which this node calls a gateway; nil when it listens on the loopback of another host only.
  func gatewayAddress(isLocal: Bool) -> String? {
    guard isNodeGateway else { return address }
    let own = GatewayLabels.addresses(labels)
    if own.isEmpty { return meshAddress }
    let usable = own.filter { isLocal || AddressForm.isLoopback(meshAddress) || !AddressForm.isLoopback($0) }
    return usable.first { AddressForm.isIPv6($0) == AddressForm.isIPv6(meshAddress) } ?? usable.first
  }
}

extension WorkloadStore.Entry {
  func gatewayPlace(for entry: ServiceCatalog.Entry, port index: Int) -> Endpoint.Place? {
    guard let gateway else { return nil }
    let port = record.gatewayPort(for: entry, port: index)
    return Endpoint.Place(
      key: EndpointCompiler.key("\(record.node)/\(record.namespace)/\(record.name)@\(gateway.address):\(port)"),
      address: gateway.address, port: port, workload: gateway.index, isLocal: false, mesh: nil, locality: record.locality,
      gateway: Endpoint.GatewayRoute(identity: identity, serverName: entry.service.host))
  }
}

extension Endpoint {
  /// Sets the SNI from a DestinationRule's `sni`, by which the gateway selects a server.
  mutating func askGateway(for serverName: String) {
    guard var gateway = place.gateway else { return }
    gateway.serverName = serverName
    let named = Place(
      key: key, address: address, port: port, workload: workload, isLocal: false, mesh: nil, locality: locality,
      gateway: gateway)
    self = Endpoint(named, priority: priority, weight: weight, health: health)
  }
}
