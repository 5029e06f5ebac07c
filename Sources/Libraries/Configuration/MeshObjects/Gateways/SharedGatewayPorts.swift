import Primitives
import SnapshotModel

extension References {
  /// Reports an Istio Gateway's servers whose address and port conflict with another gateway workload on the same node.
  func sharedPorts(of gateway: Gateway, _ key: ObjectKey) -> [Problem] {
    let sites = settings.gatewaySites.filter { XDSRole(labels: $0.labels) == nil }
    guard sites.contains(where: { GatewayLabels.isNamed($0.labels) }) else { return [] }
    let byNode = Dictionary(grouping: sites, by: \.hosts)
    let pairs = sites.filter { serves($0, key) }.flatMap { site in
      (byNode[site.hosts] ?? []).filter { other in
        !serves(other, key) && other.addresses.contains(where: site.addresses.contains)
      }.map { (own: site, other: $0) }
    }
    return gateway.servers.enumerated().compactMap { position, server -> Problem? in
      guard server.bind == nil else { return nil }
      let rivals = index.definitions(of: .port(server.port))
      for (own, other) in pairs {
        let port = openedPort(server.port, at: own)
        guard port == openedPort(server.port, at: other), let rival = rivals.first(where: { serves(other, $0) })
        else { continue }
        return Problem(
          severity: .warning, code: Finding.Code.conflictingGateways, path: (.spec / "servers")[position] / "port",
          reason:
            "the gateways \(own.name) and \(other.name) cannot both open port \(port); only the older of this and \(rival) is served",
          hint: "give one an address of its own (gateway add --address), or another port (--port \(server.port):TARGET)")
      }
      return nil
    }
  }

  private func openedPort(_ number: UInt16, at site: GatewaySite) -> UInt16 {
    let services = index.definitions(of: .domain(".\(site.namespace).svc.\(index.domain)")).compactMap { index[$0] }
    return site.port(ofServer: number, behind: services)
  }

  private func serves(_ site: GatewaySite, _ key: ObjectKey) -> Bool {
    guard case .gateway(let gateway)? = index[key]?.object.spec else { return false }
    return GatewayScope(index).selects(gateway, key, namespace: site.namespace, labels: site.labels)
  }
}
