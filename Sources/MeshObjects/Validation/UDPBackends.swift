extension References {
  /// A backend of a UDPRoute needs a port that is declared as UDP. A service that registrations imply has none.
  func missing(udpPort port: UInt16, of host: String, _ path: FieldPath, _ index: ConfigurationIndex) -> [Problem] {
    let isDeclared = index.definitions(of: .host(host)).contains { key in
      switch index[key]?.object.spec {
      case .service(let service): service.ports.contains { $0.isUDP && $0.port == port }
      case .serviceEntry(let entry): entry.ports.contains { $0.protocol == "UDP" && $0.number == port }
      default: false
      }
    }
    if isDeclared { return [] }
    return [
      Problem(
        severity: .warning, code: Finding.Code.referenceNotFound, path: path, reason: "\(host) has no UDP port \(port)",
        hint: "write a Service with {port: \(port), protocol: UDP}; until then its share of the datagrams is dropped")
    ]
  }
}
