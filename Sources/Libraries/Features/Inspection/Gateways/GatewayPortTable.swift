import SnapshotModel

/// The gateway listeners of one configuration version, keyed by where clients connect to them.
struct GatewayPortTable {
  struct Place: Hashable, Comparable {
    let node: Int
    let address: String
    let port: UInt16

    static func < (a: Place, b: Place) -> Bool { (a.node, a.address, a.port) < (b.node, b.address, b.port) }
  }

  private let snapshots: [MeshSnapshot]
  /// Indices of listeners by their server names; without TLS, by `*`.
  private var servers: [Place: [String: Int]] = [:]
  /// The names and wildcards of all listeners and virtual hosts.
  private(set) var hosts: Set<String> = []

  init(_ versions: [GatewayVersions], _ side: (GatewayVersions) -> MeshSnapshot) {
    snapshots = versions.map(side)
    for (node, snapshot) in snapshots.enumerated() {
      for (index, listener) in snapshot.gateways.enumerated() where listener.role.isTLS || listener.role.isPlainHTTP {
        let names = listener.role.isTLS ? listener.serverNames.map(\.text) : ["*"]
        hosts.formUnion(names + listener.table.ports.flatMap(\.virtualHosts).flatMap(\.domains))
        let workload = snapshot.workloads[snapshot.localWorkloads[listener.localWorkload].workload]
        // An Envoy opens its ports on an address of its own.
        let usual = XDSRole(labels: workload.labels) == nil ? versions[node].addresses : [workload.key]
        for address in listener.bind.map({ [$0] }) ?? usual {
          for name in names { servers[Place(node: node, address: address, port: listener.port), default: [:]][name] = index }
        }
      }
    }
  }

  func entrances(of host: String) -> [Place: HostEntrance] {
    let names = [host] + host.indices.dropFirst().map { "*" + host[$0...] } + ["*"]
    var found: [Place: HostEntrance] = [:]
    for (place, byName) in servers {
      guard let index = names.lazy.compactMap({ byName[$0] }).first else { continue }
      found[place] = HostEntrance(host, at: snapshots[place.node].gateways[index], in: snapshots[place.node])
    }
    return found
  }

  /// All route objects that are served, as `Kind namespace/name`.
  var routes: Set<String> {
    let origins = snapshots.flatMap(\.gateways).flatMap { listener -> [RouteOrigin?] in
      switch listener.role {
      case .http, .https: listener.table.ports.flatMap(\.virtualHosts).flatMap(\.compiled.routes).map(\.origin)
      case .tcp(let routes), .udp(let routes), .tls(_, let routes): routes.map(\.origin)
      case .passthrough(let routes): routes.map(\.route.origin)
      case .autoPassthrough: []
      }
    }
    return Set(origins.compactMap { $0?.object })
  }
}
