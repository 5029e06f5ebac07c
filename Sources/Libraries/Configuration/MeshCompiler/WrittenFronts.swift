import MeshObjects
import Primitives
import SnapshotModel

// A service can reach workloads outside its selector: a WorkloadEntry or endpoint may have a workload's address, and an endpoint
// may name another service. Such calls do not leave the mesh, so only the workload's node can apply its policies.

/// A link from a service port to a manually configured endpoint that may be inside the mesh.
struct WrittenRoute: Hashable {
  struct Target: Hashable {
    /// The service's namespace. Other namespaces' policies must not apply to a workload, or it would trust their JWT issuers.
    let namespace: String
    /// An address, or a host in lower case.
    let address: String
    let port: UInt16
  }

  let service: ServiceID
  let servicePort: UInt16
  let isUDP: Bool
  let target: Target
}

/// A service that reaches a workload's port through a manually configured endpoint.
struct WrittenFront {
  /// An index into the catalog's entries.
  let service: Int
  let servicePort: UInt16
  let port: UInt16
  let isUDP: Bool
  /// The service that the endpoint names, or nil if the endpoint has the workload's address.
  let through: Int?
}

extension ServiceCatalog.Entry {
  var writtenRoutes: Set<WrittenRoute> {
    if selectsWorkloads, written.isEmpty { return [] }
    let routes = routesOfPorts(service.ports.indices, isUDP: false)
    return Set(service.udpPorts.isEmpty ? routes : routes + overUDP.routesOfPorts(service.udpPorts.indices, isUDP: true))
  }

  /// The links from these ports to the endpoints that may be inside the mesh: host names, and addresses with mutual TLS.
  private func routesOfPorts(_ ports: Range<Int>, isUDP: Bool) -> [WrittenRoute] {
    let names = resolvedNames
    var routes: [WrittenRoute] = []
    for index in ports {
      let port = service.ports[index]
      func add(_ address: String, _ number: UInt16, _ mode: EntryTLSMode) {
        let name = names.isEmpty ? address : address.lowercased()
        let isName = names.contains(name)
        guard isName || mode != .plain else { return }
        let target = WrittenRoute.Target(namespace: service.namespace, address: isName ? name : address, port: number)
        routes.append(WrittenRoute(service: id, servicePort: port.number, isUDP: isUDP, target: target))
      }
      for item in written {
        guard let number = item.port(named: port.name, target: EndpointCompiler.targetPort(of: self, port: index)) else {
          continue
        }
        add(item.address, number, EntryTLSMode(item.labels, serviceAccount: item.serviceAccount))
      }
      for part in parts.isEmpty ? [self] : parts {
        guard case .entry(let entry) = part.source, let own = part.service.ports.firstIndex(where: { $0.number == port.number })
        else { continue }
        for item in entry.endpoints {
          let mode = EntryTLSMode(item.labels, serviceAccount: item.serviceAccount)
          add(item.address, EndpointCompiler.port(of: item, behind: part, port: own), mode)
        }
      }
    }
    return routes
  }
}

extension ServiceCatalog {
  /// Returns the services that reach this workload through manually configured endpoints, in service order.
  ///
  /// - Parameter selecting: the services that select the workload.
  func writtenFronts(of record: WorkloadRecord, selectedBy selecting: [Int]) -> [WrittenFront] {
    if writtenRoutes.isEmpty || record.isNodeGateway { return [] }
    var found: [WrittenFront] = []
    func routes(to address: String, _ port: UInt16) -> [WrittenRoute] {
      writtenRoutes[WrittenRoute.Target(namespace: record.namespace, address: address, port: port)] ?? []
    }
    // Adds the services that have the host of the service `named` as an endpoint, and so reach the workload through it.
    func addNames(of named: Int, _ servicePort: UInt16, leadingTo port: UInt16) {
      guard entries[named].selectsWorkloads else { return }
      for route in routes(to: entries[named].service.host, servicePort) {
        guard let service = index(of: route.service) else { continue }
        found.append(
          WrittenFront(service: service, servicePort: route.servicePort, port: port, isUDP: route.isUDP, through: named))
      }
    }
    for port in record.ports {
      for route in routes(to: record.address, port.port) {
        guard let service = index(of: route.service) else { continue }
        found.append(
          WrittenFront(service: service, servicePort: route.servicePort, port: port.port, isUDP: route.isUDP, through: nil))
        if !route.isUDP { addNames(of: service, route.servicePort, leadingTo: port.port) }
      }
    }
    for service in selecting {
      for (position, port) in entries[service].service.ports.enumerated() {
        guard let own = EndpointCompiler.target(of: entries[service], port: position, in: record) else { continue }
        addNames(of: service, port.number, leadingTo: record.ports[own].port)
      }
    }
    return found.sorted { entries[$0.service].id < entries[$1.service].id }
  }
}
