import Networking

/// Asks the kernel whether a socket listens at a port, which the application does not notice.
enum ListenerProbe {
  /// Falls back to connecting if the kernel cannot be queried.
  static func probe(_ address: SocketAddress, _ check: HealthCheck, on loop: EventLoop) async -> HealthVerdict {
    guard let ip = address.ip, let port = address.port else {
      return await ConnectProbe.probe(address, within: check.timeout, on: loop)
    }
    let network = PrivateNetworks.at(ip)
    let table = network == nil ? ListenerTable.ofThisHost : network?.listeners
    guard let open = table?.entries(port: check.triesAllPorts ? 0 : port) else {
      return await ConnectProbe.probe(address, within: check.timeout, on: loop)
    }
    let registered = network?.application ?? ip
    let addresses = [registered] + (registered.isLoopback ? [] : network?.container?.own ?? [])
    let isOpen = open.contains { listener in addresses.contains(where: listener.accepts) }
    return isOpen ? .healthy : .unhealthy("nothing listens on \(SocketAddress.ip(registered, port: port))")
  }
}
