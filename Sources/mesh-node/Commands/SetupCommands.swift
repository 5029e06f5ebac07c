import Cluster
import Glibc
import Nodes
import Primitives
import Transport

/// Making a host with the Debian package a node.
extension Command {
  private static let nodeOptions: [CommandOption] = [
    .value("second-address", "ADDRESS", "its address of the other family, on a host with IPv4 and IPv6"),
    .value("locality", "REGION/ZONE", "where this host stands"),
    .flag("gateway", "this node runs a gateway"),
    .value("timeout", "TIME", "how long to wait for the node to be ready (default: 30s)"),
  ]

  static let bootstrap = Command(
    "bootstrap", .run, mainOptions: "--address ADDRESS", operands: "CLUSTER",
    summary: "begin a new cluster with this host's service as its first node",
    discussion: """
      Writes /etc/mesh/cluster.json and a join secret, and starts mesh-node.service. It needs the package, and root.
      The node has the name of the host, unless --node gives another. Other hosts follow with: mesh-node join TOKEN
      """,
    options: [.value("address", "ADDRESS", "the address at which other nodes reach this host")] + nodeOptions
  ) { arguments in
    guard arguments.operands.count == 1, let address = arguments.value("address") else {
      throw UsageError("name the cluster and this host's address: bootstrap CLUSTER --address ADDRESS")
    }
    let text = ClusterFile.text(
      bootstrapping: try DNSLabel(arguments.operands[0]), as: try nodeName(arguments), address: address,
      secondAddress: arguments.value("second-address"), locality: arguments.value("locality") ?? "",
      isGateway: arguments.flag("gateway"))
    let service = try SystemService(arguments)
    guard !fileExists(InstalledNode.clusterFile) else {
      throw CommandFailure("this host has a node already, see \(InstalledNode.clusterFile) and: mesh-node status")
    }
    let status = try await service.setUp(clusterFile: text) { $0.ready }
    try show(status, as: arguments.format) { status in
      ["node \(status.node) of the new cluster \(status.cluster) is ready; to add a host: mesh-node token create"]
    }
    return .done
  }

  static let join = Command(
    "join", .run, operands: "TOKEN", summary: "make this host's service a node of the cluster that has made the token",
    discussion: """
      Writes /etc/mesh/cluster.json, starts mesh-node.service and waits until the node is a member. It needs the package, and root.
      TOKEN is what mesh-node token create has printed on a member; @FILE reads it from a file, - from standard input.
      The node has the name of the host, unless --node gives another.
      """,
    options: [.value("address", "ADDRESS", "this host's address (default: the one that leads to the cluster)")] + nodeOptions
  ) { arguments in
    guard arguments.operands.count == 1 else { throw UsageError("give one token; a member makes it: mesh-node token create") }
    let joining = try TokenStart(argument: arguments.operands[0])
    let service = try SystemService(arguments)
    var text: String?
    if fileExists(InstalledNode.clusterFile) {
      try joining.check(ClusterFile(readingFile: InstalledNode.clusterFile), name: arguments.value("node"))
    } else {
      let (name, second) = (try nodeName(arguments), arguments.value("second-address"))
      let address = try arguments.value("address") ?? joining.token.sourceAddress(besides: second)
      try joining.checkIsFree(name, for: address)
      text = ClusterFile.text(
        joining: joining.token, as: name, address: address, secondAddress: second, locality: arguments.value("locality") ?? "",
        isGateway: arguments.flag("gateway"), isInstalled: true)
    }
    try service.offer(joining.token)
    defer { unlink(InstalledNode.tokenFile) }
    let status = try await service.setUp(clusterFile: text) { $0.ready && $0.members.alive > 1 && $0.trustBundleVersion > 0 }
    try show(status, as: arguments.format) { ["node \($0.node) at \($0.address) has joined the cluster \($0.cluster)"] }
    return .done
  }

  private static func nodeName(_ arguments: Arguments) throws -> NodeName {
    let text = arguments.value("node") ?? (HostFile.text("/proc/sys/kernel/hostname") ?? "").prefix { $0 != "." }.lowercased()
    do { return try NodeName(text) } catch { throw UsageError("the node's name: \(error); choose one with --node NAME") }
  }
}

extension JoinTokenText {
  /// The address from which this host reaches the cluster, of another family than `second`.
  func sourceAddress(besides second: String? = nil) throws -> String {
    let sources = contactHosts.flatMap(\.addresses).compactMap(source(toward:))
    guard !sources.isEmpty else {
      throw CommandFailure("this host has no route to the nodes that the token names: \(contactList)")
    }
    guard let own = sources.first(where: { $0.isV6 != second.map(AddressForm.isIPv6) }) else {
      throw UsageError("only the family of --second-address leads to the cluster; name the other address with --address")
    }
    return "\(own)"
  }

  /// Each contact at the first of its addresses to which this host has a route.
  var peers: [NetworkChecks.Peer] {
    contactHosts.map { name, addresses in
      NetworkChecks.Peer(name: name, address: addresses.first { source(toward: $0) != nil } ?? addresses[0])
    }
  }

  /// Asking the kernel for it sends nothing.
  private func source(toward host: String) -> IPAddress? {
    guard let address = SocketAddress(endpoint: host, port: MeshPorts(of: self).link) else { return nil }
    return try? Socket.datagrams(to: address).localAddress?.ip
  }
}
