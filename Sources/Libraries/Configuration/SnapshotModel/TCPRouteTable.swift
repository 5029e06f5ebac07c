import Primitives

/// Destinations of connections that are not read as HTTP, by port and host: what one source workload can reach.
public struct TCPRouteTable: Sendable {
  /// Sorted by port. Clients of several namespaces may share them.
  package var sharedPorts: [PortTable]
  /// The namespace of the clients.
  package var home: HomeNamespace?

  /// Sorted by port, with the short names of the clients' namespace.
  public var ports: LazyMapSequence<[PortTable], PortTable> { sharedPorts.lazy.map { [home] in $0.seen(from: home) } }

  /// REGISTRY_ONLY: a connection that is not recognized as one to a service is closed.
  public var isRegistryOnly: Bool

  public init(ports: [PortTable] = [], isRegistryOnly: Bool = false) {
    sharedPorts = ports
    self.isRegistryOnly = isRegistryOnly
  }

  public struct PortTable: Sendable {
    public var port: UInt16
    public private(set) var services: ChunkedArray<TCPService>
    /// Every name and address a client may write for a service → index into `services`.
    public var hosts: NameIndex
    /// Rules by the server name of a TLS client on this port, most specific first.
    public var serverNames: [ServerNameRoute]
    /// Blocks of addresses that stand for services, the longest prefix first.
    private var blocks: [(block: AddressBlock, service: Int)]
    /// The service that takes the connections to all unknown addresses.
    public private(set) var catchAll: Int?
    /// How many services there are of each `TCPService.Recognition`. `named` counts those recognised by SNI, and `onlyNamed`
    /// those of them that have no address, or have rules by server name. `entries` counts all that have a recognition.
    private var counts = (named: 0, onlyNamed: 0, byAuthority: 0, byAddress: 0, entries: 0)

    public init(port: UInt16, services: [TCPService], hosts: NameIndex, serverNames: [ServerNameRoute]) {
      self.port = port
      self.services = ChunkedArray(services)
      self.hosts = hosts
      self.serverNames = serverNames
      let written = services.indices.flatMap { index in services[index].blocks.map { (block: $0, service: index) } }
      // The longest prefix comes first, and among equally long ones the lowest service index.
      blocks = written.sorted { ($1.block.bits, $0.service) < ($0.block.bits, $1.service) }
      catchAll = services.firstIndex { $0.recognition == .port }
      for service in services { count(service, by: 1) }
    }

    private mutating func count(_ service: TCPService, by change: Int) {
      if service.recognition != nil { counts.entries += change }
      if service.recognition == .address { counts.byAddress += change }
      if service.recognition == .authority { counts.byAuthority += change }
      guard service.recognition == .serverName else { return }
      counts.named += change
      if service.address.isEmpty || !service.serverNames.isEmpty { counts.onlyNamed += change }
    }

    /// Adds a service that has no CIDR blocks and is not the catch-all. This and the next methods do not update `hosts`.
    package mutating func append(_ service: TCPService) {
      count(service, by: 1)
      services.append(service)
    }

    package mutating func replaceService(at index: Int, with service: TCPService) {
      count(services[index], by: -1)
      count(service, by: 1)
      services.replace(at: index, with: service)
    }

    /// Removes a service that has no blocks and is no catch-all; the last one takes its index.
    package mutating func removeService(at index: Int) {
      let last = services.count - 1
      count(services[index], by: -1)
      if catchAll == last { catchAll = index }
      if !services[last].blocks.isEmpty { blocks = blocks.map { ($0.block, $0.service == last ? index : $0.service) } }
      services.swapRemove(at: index)
    }

    /// The service that a connection for a name or an address is meant for: its own name or address, else the narrowest wildcard or block.
    public func service(host: [UInt8], address: [UInt8]) -> Int? {
      if let index = hosts[host], services.indices.contains(index) { return index }
      return address.isEmpty ? wildcard(covering: host) : blocks.first { $0.block.contains(address) }?.service
    }

    /// The service that a TLS client means by its server name, whatever address it calls.
    public func service(serverName: [UInt8]) -> Int? {
      service(host: serverName, address: []).flatMap { services[$0].recognition == .serverName ? $0 : nil }
    }

    private func wildcard(covering host: [UInt8]) -> Int? {
      for dot in host.indices.dropFirst() where host[dot] == UInt8(ascii: ".") {
        if let index = hosts[[UInt8(ascii: "*")] + host[dot...]], services.indices.contains(index) { return index }
      }
      return nil
    }

    /// Whether to wait for the SNI of a connection to an unknown address. With ALLOW_ANY, services with a virtual address do not
    /// justify the wait, because their clients connect to that address.
    public func recognizesServerNames(isRegistryOnly: Bool) -> Bool { (isRegistryOnly ? counts.named : counts.onlyNamed) > 0 }

    public var recognizesAuthorities: Bool { counts.byAuthority > 0 }
    public var recognizesAddresses: Bool { counts.byAddress > 0 }
    public var hasEntries: Bool { counts.entries > 0 }
  }

  public func port(_ number: UInt16) -> PortTable? { sharedPorts.first { $0.port == number }?.seen(from: home) }
}
