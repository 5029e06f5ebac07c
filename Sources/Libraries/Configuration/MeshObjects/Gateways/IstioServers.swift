/// The servers of Istio's Gateways and Ingresses at one gateway workload, and the ports that they take from the Gateway API.
///
/// The compiler, the status of Gateways and the warnings of a change all go by this.
package struct IstioServers {
  package struct Server {
    package let gateway: ObjectKey
    let created: UInt64
    /// Among the servers of its Gateway.
    package let index: Int
    package let spec: Gateway.Server
    /// The one that the workload opens; nil for a Unix socket.
    package let port: UInt16?
  }

  /// Oldest first.
  package private(set) var all: [Server] = []
  private var holders: [UInt16: ObjectKey] = [:]

  /// - Parameters:
  ///   - objects: oldest first, with the Gateways that Ingresses come to.
  ///   - openedPort: the port that the workload opens for a server's.
  package init(
    at site: GatewaySite, among objects: [StoredObject], _ scope: GatewayScope, teams: Set<String>,
    openedPort: (UInt16) -> UInt16
  ) {
    for stored in objects {
      guard case .gateway(let gateway) = stored.object.spec, site.mayBeConfigured(from: stored.key.namespace, teams: teams),
        scope.selects(gateway, stored.key, namespace: site.namespace, labels: site.labels)
      else { continue }
      for (index, server) in gateway.servers.enumerated() {
        let port: UInt16? = server.bind?.hasPrefix("unix://") == true ? nil : openedPort(server.port)
        all.append(Server(gateway: stored.key, created: stored.created, index: index, spec: server, port: port))
        if let port, holders[port] == nil { holders[port] = IngressRules.origin(of: stored.key) }
      }
    }
  }

  /// The Gateway or Ingress that keeps the Gateway API's listeners from a port: at every address, whichever is older, and also
  /// while its certificate is missing.
  package func holder(of port: UInt16, isUDP: Bool) -> ObjectKey? { isUDP ? nil : holders[port] }
}
