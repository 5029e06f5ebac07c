import Primitives
import SnapshotModel

/// The mesh's answer to a DNS query. Addresses have 4 or 16 bytes.
public enum NameAnswer: Hashable, Sendable {
  /// Virtual addresses.
  case addresses([[UInt8]])
  /// Addresses of a headless service's endpoints.
  case endpoints([[UInt8]])
  /// The name lies in the mesh's domain, and no service has it.
  case unknown
  /// The host's name servers know.
  case elsewhere
}

/// Names and addresses of services as one workload sees them: the addresses by which its connections find the services again.
public struct NameTable: Sendable {
  /// One endpoint of a headless service.
  public struct HeadlessEndpoint: Sendable {
    public let host: [UInt8]
    public let servicePort: UInt16
    public let key: UInt64
    let targetPort: UInt16
    let address: [UInt8]
    let workload: String?
    let isHealthy: Bool
  }

  public let routes: TCPRouteTable
  private let domain: [UInt8]
  private var headlessByHost: [String: [HeadlessEndpoint]] = [:]
  private var headlessByAddress: [[UInt8]: [HeadlessEndpoint]] = [:]
  /// Ports with an HTTP service that has no address, such as `*.example.com`: only a request's authority leads there.
  public private(set) var authorityPorts: Set<UInt16> = []

  private static let dot = UInt8(ascii: ".")

  /// - Parameter domain: of the mesh; names below it are never forwarded.
  public init(_ routes: TCPRouteTable, domain: String) {
    self.routes = routes
    self.domain = Array(domain.utf8)
  }

  public init(_ routes: TCPRouteTable, in snapshot: MeshSnapshot) {
    self.init(routes, domain: snapshot.settings.domain)
    for service in snapshot.addressless.map({ snapshot.services[$0] }).sorted(by: { $0.precedes($1) }) {
      let addresses = service.addresses.compactMap { AddressForm.parse($0) }
      for port in service.ports {
        guard let table = routes.port(port.number), let index = table.hosts[Array(service.host.utf8)] else { continue }
        let visible = table.services[index]
        // Another namespace may define the same host.
        guard visible.address == addresses.first ?? [] else { continue }
        if addresses.isEmpty, service.origin == .serviceEntry, port.protocol.isHTTP { authorityPorts.insert(port.number) }
        if service.isHeadless { addEndpoints(of: visible, port: port.number, in: snapshot) }
      }
    }
  }

  private mutating func addEndpoints(of service: TCPService, port: UInt16, in snapshot: MeshSnapshot) {
    guard let cluster = service.routes.last?.destinations.first?.cluster else { return }
    let endpoints = snapshot.clusters[cluster].endpoints
    let reachable = endpoints.compactMap { endpoint in
      Self.capturedAddress(of: endpoint).map { address in
        HeadlessEndpoint(
          host: Array(service.host.utf8), servicePort: port, key: endpoint.key, targetPort: endpoint.port, address: address,
          workload: endpoint.workload.map { snapshot.workloads[$0].name }, isHealthy: endpoint.health == .healthy)
      }
    }
    // Nodes on loopback addresses: only the virtual address leads to their workloads.
    guard reachable.count == endpoints.count else { return }
    headlessByHost[service.host, default: []] += reachable
    for endpoint in reachable { headlessByAddress[endpoint.address, default: []].append(endpoint) }
  }

  /// Calls to loopback are never captured, so the node's address stands for an application that listens there.
  private static func capturedAddress(of endpoint: Endpoint) -> [UInt8]? {
    [endpoint.address, endpoint.mesh?.address ?? ""].compactMap { AddressForm.parse($0) }.first { address in
      !loopback.contains { $0.contains(address) }
    }
  }
  private static let loopback = ["127.0.0.0/8", "::1"].compactMap { AddressBlock($0) }

  /// The endpoint that a connection to this address is meant for.
  public func headlessEndpoint(at address: [UInt8], port: UInt16) -> HeadlessEndpoint? {
    guard let endpoints = headlessByAddress[address] else { return nil }
    let onPort = endpoints.filter { $0.targetPort == port } + endpoints.filter { $0.servicePort == port }
    return onPort.first(where: \.isHealthy) ?? onPort.first
  }

  /// - Parameter name: in lower case.
  public func answer(to name: [UInt8]) -> NameAnswer {
    if let service = service(named: name) {
      if let endpoints = headlessByHost[service.host] { return Self.answer(with: endpoints) }
      if let answer = virtualAddresses(of: service) { return answer }
    } else if let answer = answer(toWorkload: name) ?? answer(byWildcard: name) {
      return answer
    }
    return name == domain || name.reversed().starts(with: ([Self.dot] + domain).reversed()) ? .unknown : .elsewhere
  }

  private func service(named name: [UInt8]) -> TCPService? {
    for port in routes.ports {
      if let index = port.hosts[name], port.services.indices.contains(index) { return port.services[index] }
    }
    return nil
  }

  private func virtualAddresses(of service: TCPService) -> NameAnswer? {
    if service.address.isEmpty { return nil }
    return .addresses(
      service.allAddresses.isEmpty ? [service.address] : service.allAddresses.compactMap { AddressForm.parse($0) })
  }

  /// `db-0.db`: one workload of a headless service.
  private func answer(toWorkload name: [UInt8]) -> NameAnswer? {
    guard !headlessByHost.isEmpty, let dot = name.firstIndex(of: Self.dot),
      let service = service(named: Array(name[(dot + 1)...]))
    else { return nil }
    let named = headlessByHost[service.host]?.filter { $0.workload?.utf8.elementsEqual(name[..<dot]) == true } ?? []
    return named.isEmpty ? nil : Self.answer(with: named)
  }

  private func answer(byWildcard name: [UInt8]) -> NameAnswer? {
    for dot in name.indices where name[dot] == Self.dot {
      if let service = service(named: [UInt8(ascii: "*")] + name[dot...]) { return virtualAddresses(of: service) }
    }
    return nil
  }

  private static func answer(with endpoints: [HeadlessEndpoint]) -> NameAnswer {
    var seen: Set<[UInt8]> = []
    return .endpoints(endpoints.filter { $0.isHealthy && seen.insert($0.address).inserted }.map(\.address))
  }
}
