import SnapshotModel

/// The servers of Istio's Gateways and Ingresses at one gateway workload, and the listeners of the Gateway API that they exclude.
///
/// The compiler, the status of Gateways and the warnings about a change all use this type, so they agree.
package struct IstioServers {
  package struct Server {
    package let gateway: ObjectKey
    let created: UInt64
    /// The index among its Gateway's servers.
    package let index: Int
    package let spec: Gateway.Server
    /// The port that the workload opens, or nil for a Unix socket.
    package let port: UInt16?

    package var hosts: [String] { spec.bareHosts }
    /// The server's transport protocol, named as in `Topology.transport`.
    package var transport: String {
      if spec.protocol.isPlaintextHTTP { "HTTP" } else if spec.protocol.needsTLS { "TLS" } else { "TCP" }
    }
  }

  /// Oldest first.
  package private(set) var all: [Server] = []
  private var byPort: [UInt16: [Server]] = [:]
  private let site: GatewaySite

  /// - Parameters:
  ///   - objects: the objects, oldest first, including the Gateways that are generated from Ingresses.
  ///   - openedPort: maps a server's port to the port that the workload opens.
  package init(
    at site: GatewaySite, among objects: [StoredObject], _ scope: GatewayScope, teams: Set<String>,
    openedPort: (UInt16) -> UInt16
  ) {
    self.site = site
    for stored in objects {
      guard case .gateway(let gateway) = stored.object.spec, site.mayBeConfigured(from: stored.key.namespace, teams: teams),
        scope.selects(gateway, stored.key, namespace: site.namespace, labels: site.labels)
      else { continue }
      for (index, server) in gateway.servers.enumerated() {
        let port: UInt16? = server.bind?.hasPrefix("unix://") == true ? nil : openedPort(server.port)
        let found = Server(gateway: stored.key, created: stored.created, index: index, spec: server, port: port)
        all.append(found)
        if let port { byPort[port, default: []].append(found) }
      }
    }
  }

  package func on(_ port: UInt16) -> [Server] { byPort[port] ?? [] }

  /// The Istio Gateway or Ingress that takes a listener's port. It wins at every address, regardless of age, and even while its
  /// certificate is missing.
  package func holder(of port: UInt16, against listener: GatewayAPI.ServedListener) -> ObjectKey? {
    listener.spec.isUDP ? nil : on(port).first { excludes($0, listener) }.map { IngressRules.origin(of: $0.gateway) }
  }

  private func excludes(_ server: Server, _ listener: GatewayAPI.ServedListener) -> Bool {
    let transport = GatewayAPI.Topology.transport(listener.spec)
    if server.transport != transport || transport == "TCP" || server.hosts.contains(listener.spec.hostname ?? "*") {
      return true
    }
    // An Istio Gateway and a Gateway API Gateway with the same name conflict, as snapshots and patches use only the name.
    if server.gateway.namespace == listener.gateway.namespace, server.gateway.name == listener.gateway.name { return true }
    // Envoy cannot select a plaintext port's policies by route, and a wildcard socket leaves no address for others.
    let isPlaintextAtEnvoy = transport == "HTTP" && XDSRole(labels: site.labels) != nil
    return isPlaintextAtEnvoy || NodePorts.isEveryAddress(server.spec.bind)
  }
}

extension Gateway.Server {
  /// The hosts in lower case, without their namespace prefixes.
  package var bareHosts: [String] { hosts.map { $0.split(separator: "/").last?.lowercased() ?? $0 } }
}
