extension Service {
  /// The declared protocol of a port (Istio, protocol selection); `auto` if it must be detected from the traffic.
  ///
  /// `mesh-node run` says `http` unless it is told otherwise. That is no declaration: a database may stand behind it.
  public func declaration(of port: Port) -> PortProtocol {
    origin == .registration && port.protocol == .http ? .auto : port.protocol
  }
}

extension LocalWorkload {
  /// The declared protocol of a workload's port, taken from the Service in front of it or from its registration.
  public func declaration(ofPort index: Int, behind all: ChunkedArray<Service>) -> PortProtocol {
    if services.indices.contains(index), servicePorts.indices.contains(index), let service = services[index],
      all.indices.contains(service), let port = all[service].ports.first(where: { $0.number == servicePorts[index] })
    {
      return all[service].declaration(of: port)
    }
    return ports[index].protocol == .http ? .auto : ports[index].protocol
  }
}
