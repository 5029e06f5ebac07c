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

/// The version of HTTP that a service's port declares for a workload's port.
public struct DeclaredVersion: Sendable, Hashable {
  /// An index into `MeshSnapshot.services`.
  public let service: Int
  public let servicePort: UInt16
  public let isHTTP2: Bool

  /// Nil if the port declares none.
  public init?(of port: Service.Port, of service: Service, at index: Int) {
    let declared = service.declaration(of: port)
    guard declared == .http || declared.isHTTP2 else { return nil }
    self.service = index
    servicePort = port.number
    isHTTP2 = declared.isHTTP2
  }
}
