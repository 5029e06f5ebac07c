import Primitives
import SnapshotModel

/// Merges the Istio and Gateway API listeners that share a gateway port. With TLS, SNI selects among them. Without TLS they
/// become one listener, and each host goes to the API that matches it more specifically.
struct SharedPorts {
  /// Where the gateway listens.
  let addresses: [String]
  let teams: Set<String>

  func join(_ ofIstio: [GatewayListener], _ ofGatewayAPI: [GatewayListener]) -> [GatewayListener] {
    let shared = Set(ofIstio.map(\.port)).intersection(ofGatewayAPI.filter { !$0.role.isUDP }.map(\.port))
    // A wildcard socket cannot share a port with a socket that is bound to a specific address.
    let divided = shared.intersection((ofIstio + ofGatewayAPI).filter { addresses.contains($0.bind ?? "") }.map(\.port))
    var joined = byAddress(ofIstio, at: divided)
    for added in byAddress(ofGatewayAPI, at: divided) {
      if added.role.isPlainHTTP, let index = joined.firstIndex(where: { $0.place == added.place }) {
        joined[index] = merge(joined[index], added)
      } else {
        joined.append(added)
      }
    }
    return joined
  }

  private func byAddress(_ listeners: [GatewayListener], at ports: Set<UInt16>) -> [GatewayListener] {
    listeners.flatMap { listener -> [GatewayListener] in
      guard listener.bind == nil, ports.contains(listener.port) else { return [listener] }
      return addresses.map { address in
        var bound = listener
        bound.bind = address
        return bound
      }
    }
  }

  /// Merges two plain HTTP listeners. The Gateway API's virtual hosts come first, since `owners` is indexed by virtual host and
  /// covers only those.
  private func merge(_ istio: GatewayListener, _ added: GatewayListener) -> GatewayListener {
    let hostsOfIstio = istio.table.ports.flatMap(\.virtualHosts)
    let claimedByIstio = namesOfIstio(within: added.plainHosts, servers: istio.plainHosts, hostsOfIstio)
    let ofGatewayAPI = HostSet(added.plainHosts, except: claimedByIstio)
    var merged = istio
    var table = VirtualHostTable()
    let hasOneGateway: Bool = added.owners.isEmpty
    for (index, host) in added.table.ports.flatMap(\.virtualHosts).enumerated() where ofGatewayAPI.covers(host.domains[0]) {
      table.add(name: host.name, domains: host.domains, content: host.content)
      merged.owners.append(hasOneGateway ? host.routes.map { _ in 0 } : added.owners[index])
    }
    for host in hostsOfIstio where !ofGatewayAPI.covers(host.domains[0]) {
      table.add(name: host.name, domains: host.domains, content: host.content)
    }
    // A server without routes still reserves its host name, so that the other API's wildcard does not serve it.
    for name in claimedByIstio { table.add(name: "\(name):\(istio.port)", domains: [name], content: Lazy(HostRoutes([]))) }
    merged.table.ports = [table.portTable(istio.port)]
    merged.gateways = added.gateways + istio.gateways
    merged.plainHosts += added.plainHosts
    merged.classes = added.classes
    merged.podLabels = added.podLabels
    merged.isAtVIP = added.isAtVIP
    merged.redirectHosts = HostSet(
      istio.httpsRedirectHosts + claimedByIstio.filter(istio.redirectHosts.covers), except: added.plainHosts)
    return merged
  }

  /// Returns the hosts under these listeners' wildcards that Istio servers, or Istio routes not owned by a team, claim.
  private func namesOfIstio(within listeners: [String], servers: [String], _ virtualHosts: [VirtualHost]) -> [String] {
    let wildcards = HostSet(listeners.filter { $0.hasPrefix("*") })
    let routed = virtualHosts.filter { host in
      wildcards.covers(host.domains[0]) && host.routes.contains { !teams.contains($0.origin?.namespace ?? "") }
    }
    let names = servers.filter(wildcards.covers) + routed.flatMap(\.domains)
    return Set(names).subtracting(listeners).sorted()
  }
}
