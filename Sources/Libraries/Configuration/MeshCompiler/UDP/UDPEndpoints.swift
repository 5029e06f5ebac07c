import MeshObjects
import Primitives
import SnapshotModel

// UDP ports reuse the code for TCP ports, through a copy of the service's entry that lists the UDP ports first.

extension ServiceCatalog.Entry {
  /// The entry with its UDP ports first. The others stay, so that a workload's only port is not mistaken for the only UDP port.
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
  /// Removes what does not apply to UDP: TLS, PROXY headers, connection limits and endpoints that cannot receive datagrams.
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
  /// This endpoint for UDP traffic. Nil for gateways, Unix sockets and workloads with their own Envoy or proxyless gRPC.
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
  /// Maps each workload port to the UDP services that target it. Other nodes can send datagrams only to these ports.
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
