import Primitives
import SnapshotModel

extension SiteRoute {
  /// The host of a CONNECT request to a border: `SITE.NODE.PORT.WORKLOAD.NAMESPACE`, without the server name's fixed end.
  public var host: String { "\(site).\(node).\(serverName.split(separator: ".").prefix(3).joined(separator: "."))" }

  public convenience init?(host: String) {
    let parts: [Substring] = host.split(separator: ".", maxSplits: 5, omittingEmptySubsequences: false)
    let labels: [DNSLabel] = parts.compactMap { try? DNSLabel(String($0)) }
    guard parts.count == 5, labels.count == 5, let port = UInt16(labels[2].string) else { return nil }
    self.init(
      site: labels[0], node: labels[1],
      serverName: Endpoint.MeshRoute.serverName(port: port, workload: labels[3].string, namespace: labels[4].string))
  }
}

extension SiteAdvertisement {
  /// The routes that another site may request from the borders of `site`.
  public func routes(into site: DNSLabel) -> Set<SiteRoute> {
    var routes: Set<SiteRoute> = []
    for service in services.values {
      for workload in service.workloads {
        for port in workload.ports where port != 0 {
          let name: String = Endpoint.MeshRoute.serverName(port: port, workload: workload.name, namespace: service.namespace)
          routes.insert(SiteRoute(site: site, node: workload.node, serverName: name))
        }
      }
    }
    return routes
  }
}
