extension Service {
  /// What a port speaks as far as somebody has said so (Istio, protocol selection); `auto` where what comes has to tell.
  ///
  /// `mesh-node run` says `http` unless it is told otherwise. That is no declaration: a database may stand behind it.
  public func declaration(of port: Port) -> PortProtocol {
    origin == .registration && port.protocol == .http ? .auto : port.protocol
  }
}

extension LocalWorkload {
  /// The same of one of the workload's own ports: by the Service in front of it, or as it was registered.
  public func declaration(ofPort index: Int, behind all: ChunkedArray<Service>) -> PortProtocol {
    if services.indices.contains(index), servicePorts.indices.contains(index), let service = services[index],
      all.indices.contains(service), let port = all[service].ports.first(where: { $0.number == servicePorts[index] })
    {
      return all[service].declaration(of: port)
    }
    return ports[index].protocol == .http ? .auto : ports[index].protocol
  }
}
