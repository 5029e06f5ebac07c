import AdminProtocol
import Primitives
import SnapshotModel

extension Command {
  static let config = Command(
    "config", .inspect, scope: .cluster, operands: "SUBCOMMAND", summary: "show the configuration of a node's proxy",
    discussion: "Clusters and endpoints have the meaning that they have in Envoy.",
    subcommands: [
      Subcommand(
        name: "listeners", scope: .cluster, aliases: ["listener"], summary: "list the ports on which the proxy listens",
        examples: ["mesh-node config listeners"], options: ["port"]),
      Subcommand(
        name: "routes", scope: .cluster, aliases: ["route"], summary: "list the HTTP routes",
        examples: ["mesh-node config routes --fqdn reviews"], options: ["workload", "fqdn", "port"]),
      Subcommand(
        name: "clusters", scope: .cluster, aliases: ["cluster"], summary: "list the upstream clusters",
        examples: ["mesh-node config clusters --port 9080"], options: ["fqdn", "port", "subset"]),
      Subcommand(
        name: "endpoints", scope: .cluster, aliases: ["endpoint"], summary: "list the endpoints of the upstream clusters",
        examples: ["mesh-node config endpoints --fqdn reviews --subset v2 -o json"], options: ["fqdn", "port", "subset"]),
    ],
    options: [
      .value("workload", "WORKLOAD", "only the routes of this workload or gateway"),
      .value("fqdn", "HOST", "only this host, or hosts that begin with it and a dot"),
      .value("port", "PORT", "only this port"),
      .value("subset", "NAME", "only this subset"),
    ]
  ) { arguments in
    if let word = arguments.operands.dropFirst().first {
      let filters = arguments.subcommand.map { "; filter with " + alternatives($0.options.map { "--\($0)" }) } ?? ""
      throw UsageError("'config \(arguments.operands[0])' takes no argument '\(word)'\(filters)")
    }
    let client = try AdminClient(arguments)
    let format = try arguments.format
    let wanted = try ConfigFilter(arguments)
    switch arguments.operands.first {
    case "listeners":
      let listeners = try client.call(AdminAPI.listenerConfig).filter {
        wanted.admits(port: $0.port)
      }
      try show(listeners, as: format) { list in
        var table = Table("ADDRESS", "PORT", "KIND", "SERVES")
        for item in list { table.row(item.address, "\(item.port)", item.kind, item.detail) }
        return table.lines
      }
    case "routes":
      let workload = arguments.value("workload")
      let routes = try client.call(AdminAPI.routeConfig).filter { route in
        (workload == nil || route.table.contains(workload ?? "")) && wanted.admits(port: route.port)
          && route.domains.contains { wanted.admits(host: $0) }
      }
      try show(routes, as: format) { list in
        var table = Table("FROM", "PORT", "VIRTUAL HOST", "MATCH", "DESTINATION", "ORIGIN")
        for item in list { table.row(item.table, "\(item.port)", item.virtualHost, item.match, item.destination, item.origin) }
        return table.lines
      }
    case "clusters":
      let clusters = try client.call(AdminAPI.clusterConfig).filter {
        wanted.admits(host: $0.host) && wanted.admits(port: $0.port) && wanted.admits(subset: $0.subset)
      }
      try show(clusters, as: format) { list in
        var table = Table(
          "SERVICE FQDN", "PORT", "SUBSET", "DIRECTION", "TYPE", "BALANCING", "TLS", "ENDPOINTS", "IN USE", "DESTINATION RULE")
        for item in list {
          table.row(
            item.host, "\(item.port)", item.subset, item.direction, item.discovery, item.loadBalancer, item.tls,
            "\(item.endpoints)", item.inUse ? "yes" : "no", item.destinationRule)
        }
        return table.lines
      }
    case "endpoints":
      let endpoints = try client.call(AdminAPI.endpointConfig).filter {
        wanted.admits(cluster: $0.cluster)
      }
      try show(endpoints, as: format) { list in
        var table = Table("ENDPOINT", "VIA", "STATUS", "WORKLOAD", "WEIGHT", "LOCALITY", "CLUSTER", states: [2])
        for item in list {
          table.row(item.endpoint, item.via, item.status, item.workload, "\(item.weight)", item.locality, item.cluster)
        }
        return table.lines
      }
    case let other:
      let said = other.map { "'\($0)' is not one of them; " } ?? ""
      throw UsageError("\(said)specify what to show: listeners, routes, clusters or endpoints")
    }
    return .done
  }
}

/// What `config` is asked to show.
private struct ConfigFilter {
  private let host: String?
  private let port: UInt16?
  private let subset: String?

  init(_ arguments: Arguments) throws {
    host = arguments.value("fqdn")?.lowercased()
    port = try arguments.port("port")
    subset = arguments.value("subset")
  }

  func admits(host name: String) -> Bool { host.map { name == $0 || name.hasPrefix($0 + ".") } ?? true }
  func admits(port number: UInt16) -> Bool { port == nil || port == number }
  func admits(subset name: String) -> Bool { subset == nil || subset == name }

  /// Matches a cluster name such as `outbound|9080|v1|reviews.default.svc.cluster.local`.
  func admits(cluster: String) -> Bool {
    guard let name = ClusterName(cluster) else { return host == nil && port == nil && subset == nil }
    return admits(host: name.host) && admits(port: UInt16(name.port) ?? 0) && admits(subset: name.subset)
  }
}
