import MeshObjects
import Primitives
import SnapshotModel

// The UDP ports of a service are compiled by the rules of its other ports, from an entry that has them first.

extension ServiceCatalog.Entry {
  /// A Service keeps its other ports behind those of UDP, so that a workload's only port is not taken for the only UDP port.
  var overUDP: ServiceCatalog.Entry {
    var own = service
    own.ports = service.udpPorts.map { Service.Port(number: $0.number, name: $0.name, protocol: .tcp) }
    var targets = service.udpPorts.map { port -> IntOrString? in
      port.targetName.map { .string($0) } ?? port.target.map { .int(Int($0)) }
    }
    if service.origin == .kubernetesService {
      own.ports += service.ports
      targets += self.targets
    }
    return ServiceCatalog.Entry(self, service: own, targets: targets, parts: parts.map(\.overUDP))
  }
}

extension Service.UDPPort {
  init(_ written: KubernetesService.Port) {
    self.init(number: written.port, name: written.name)
    switch written.targetPort {
    case .int(let number)?: target = UInt16(clamping: number)
    case .string(let name)?: targetName = name
    case nil: break
    }
  }
}

extension Cluster {
  /// Leaves out what only connections have: TLS, PROXY headers and their limits, and the endpoints that no datagram can reach.
  mutating func keepToUDP(pool: ConnectionPoolPolicy) {
    isUDP = true
    tls = .automatic
    proxyProtocol = nil
    connectionPool = pool
    if discovery == .originalDestination { discovery = .listed }
    endpoints = endpoints.compactMap(\.overUDP).sorted { $0.key < $1.key }
  }
}

extension Endpoint {
  /// Nil for a gateway, for a workload behind its own Envoy or gRPC, and for a Unix socket.
  fileprivate var overUDP: Endpoint? {
    guard place.gateway == nil, mesh?.isOfNode != false, !address.hasPrefix("unix://") else { return nil }
    var route = mesh
    route?.serverName = Endpoint.MeshRoute.udpPrefix + (mesh?.serverName ?? "")
    let own = Place(
      key: EndpointCompiler.key("\(key)/udp"), address: address, port: port, workload: workload, isLocal: isLocal, mesh: route,
      locality: locality)
    var endpoint = Endpoint(own, priority: priority, weight: weight, health: health)
    endpoint.localityShare = localityShare
    return endpoint
  }
}

extension ServiceCatalog {
  /// The services whose UDP ports lead to each port of a workload. Other nodes can send datagrams to no other.
  func udpServices(of record: WorkloadRecord, among candidates: [Int]) -> [UInt16: [Int]] {
    var found: [UInt16: [Int]] = [:]
    for index in candidates where !entries[index].service.udpPorts.isEmpty {
      let entry = entries[index].overUDP
      let ports = entry.service.udpPorts.indices.compactMap { EndpointCompiler.target(of: entry, port: $0, in: record) }
      for port in Set(ports.map { record.ports[$0].port }) { found[port, default: []].append(index) }
    }
    return found
  }
}
