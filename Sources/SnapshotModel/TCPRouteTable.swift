import Primitives

/// Destinations of connections that are not read as HTTP, by port and host: what one source workload can reach.
public struct TCPRouteTable: Sendable {
  /// Sorted by port.
  public var ports: [PortTable]

  public init(ports: [PortTable] = []) { self.ports = ports }

  public struct PortTable: Sendable {
    public var port: UInt16
    public var services: ChunkedArray<TCPService>
    /// Every name and address a client may write for a service → index into `services`.
    public var hosts: NameIndex
    /// Rules by the server name of a TLS client on this port, most specific first.
    public var serverNames: [ServerNameRoute]
    /// Blocks of addresses that stand for services, the longest prefix first.
    private var blocks: [(block: AddressBlock, service: Int)]

    public init(port: UInt16, services: [TCPService], hosts: NameIndex, serverNames: [ServerNameRoute]) {
      self.port = port
      self.services = ChunkedArray(services)
      self.hosts = hosts
      self.serverNames = serverNames
      let written = services.indices.flatMap { index in services[index].blocks.map { (block: $0, service: index) } }
      blocks = written.sorted { ($1.block.bits, $0.service) < ($0.block.bits, $1.service) }
    }

    /// Removes a service that has no blocks; the last one takes its index. `hosts` is left as it is.
    package mutating func removeService(at index: Int) {
      let last = services.count - 1
      if !services[last].blocks.isEmpty { blocks = blocks.map { ($0.block, $0.service == last ? index : $0.service) } }
      services.swapRemove(at: index)
    }

    /// The service that a connection for a name or an address is meant for: its own name or address, else the narrowest block.
    public func service(host: [UInt8], address: [UInt8]) -> Int? {
      if let index = hosts[host], services.indices.contains(index) { return index }
      if blocks.isEmpty || address.isEmpty { return nil }
      return blocks.first { $0.block.contains(address) }?.service
    }
  }

  public func port(_ number: UInt16) -> PortTable? { ports.first { $0.port == number } }
}
