import Primitives
import SnapshotModel

/// Maps the addresses that DNS gives a workload back to their services, where its route table alone cannot.
public struct NameTable: Sendable {
  /// One endpoint of a headless service.
  public struct HeadlessEndpoint: Sendable {
    public let host: [UInt8]
    public let servicePort: UInt16
    public let key: UInt64
    /// The endpoint is unhealthy, and is in DNS through `publishNotReadyAddresses`: peers call it in order to become ready.
    public let isPublishedUnready: Bool
    let targetPort: UInt16
    let isHealthy: Bool
  }

  public let routes: TCPRouteTable
  private var headlessByAddress: [[UInt8]: [HeadlessEndpoint]] = [:]
  /// Ports with an HTTP service that has no address, such as `*.example.com`: only a request's authority leads there.
  public private(set) var authorityPorts: Set<UInt16> = []

  public init(_ routes: TCPRouteTable, in snapshot: MeshSnapshot) {
    self.routes = routes
    for service in snapshot.addressless.map({ snapshot.services[$0] }).sorted(by: { $0.precedes($1) }) {
      let addresses = service.addresses.compactMap { AddressForm.parse($0) }
      for port in service.ports {
        guard let table = routes.port(port.number), let index = table.hosts[Array(service.host.utf8)] else { continue }
        let visible = table.services[index]
        // Another namespace may define the same host.
        guard visible.address == (addresses.first ?? []) else { continue }
        if addresses.isEmpty, service.origin == .serviceEntry, port.protocol.isHTTP { authorityPorts.insert(port.number) }
        if service.isHeadless { addEndpoints(of: visible, port: port.number, in: snapshot) }
      }
    }
  }

  /// Whether requests to an unknown address are routed by authority. Under REGISTRY_ONLY, this also serves clients that resolved
  /// a ServiceEntry's host without the mesh's DNS.
  public func routesByAuthority(_ port: UInt16) -> Bool {
    authorityPorts.contains(port) || (routes.isRegistryOnly && routes.port(port)?.recognizesAuthorities == true)
  }

  private mutating func addEndpoints(of service: TCPService, port: UInt16, in snapshot: MeshSnapshot) {
    guard let cluster = service.routes.last?.destinations.first?.cluster else { return }
    var virtual: [String: [UInt8]] = [:]
    let instances = snapshot.names.services[service.host]?.instances?.value.all ?? []
    let publishesAll = !instances.isEmpty && instances.allSatisfy(\.isReady)
    for instance in instances {
      if let key = instance.workload?.key { virtual[key] = snapshot.names.virtualAddress(of: instance) }
    }
    for endpoint in snapshot.clusters[cluster].endpoints {
      let found = HeadlessEndpoint(
        host: Array(service.host.utf8), servicePort: port, key: endpoint.key,
        isPublishedUnready: publishesAll && endpoint.health != .healthy, targetPort: endpoint.port,
        isHealthy: endpoint.health == .healthy)
      let real = ServiceInstance.capturedAddress(among: [endpoint.address, endpoint.mesh?.address ?? ""])
      let own = endpoint.workload.flatMap { virtual[snapshot.workloads[$0].key] }
      for case let address? in [real, own] { headlessByAddress[address, default: []].append(found) }
    }
  }

  /// The endpoint that a connection to this address is meant for.
  public func headlessEndpoint(at address: [UInt8], port: UInt16) -> HeadlessEndpoint? {
    guard let endpoints = headlessByAddress[address] else { return nil }
    let onPort = endpoints.filter { $0.targetPort == port } + endpoints.filter { $0.servicePort == port }
    return onPort.first(where: \.isHealthy) ?? onPort.first
  }
}
