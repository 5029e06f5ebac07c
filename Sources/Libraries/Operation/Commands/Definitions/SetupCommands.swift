import AdminProtocol
import Cluster
import Glibc
import Networking
import NodeSetup
import Primitives
import Problems

/// The commands that set up a node on a host where the package is installed.
extension Command {
  private static let nodeOptions: [CommandOption] = [
    .value("listen", "ADDRESS", "the local address to listen on, if NAT translates --address"),
    .value("second-address", "ADDRESS", "on a dual-stack host, its address of the other IP family"),
    .value("locality", "REGION/ZONE", "the region and zone of this host"),
    .flag("gateway", "run an ingress gateway on this node"),
    .value("timeout", "TIME", "how long to wait for the node to be ready (default: \(OptionDefault.readyTimeout.asOption))"),
  ]

  static let bootstrap = Command(
    "bootstrap", .run, scope: .node, mainOptions: "--address ADDRESS", operands: "CLUSTER",
    summary: "create a new cluster with this host as its first node",
    discussion: """
      Writes /etc/mesh/cluster.json and a join secret, and starts mesh-node.service. It needs the package and root. The
      node takes the name of the host unless you give --node. Add further hosts with mesh-node token create and mesh-node
      join.

      If the old cluster is lost, --restore starts the new one from a backup. You can then leave out CLUSTER (shop becomes
      shop-2), and on a host with a default route also --address.
      """,
    examples: [
      "sudo mesh-node bootstrap shop --address 10.0.0.1",
      "sudo mesh-node bootstrap --restore mesh.backup --former-secret join-secret",
    ],
    options: [
      .value("address", "ADDRESS", "the address at which other nodes reach this host"),
      .value("restore", "FILE", "start from this backup; - reads it from standard input"),
      .value("former-secret", "FILE", "with --restore: the old cluster's join secret, which decrypts the backup's Secrets"),
      .flag("without-secrets", "with --restore: continue even if the Secrets cannot be decrypted"),
    ] + nodeOptions
  ) { arguments in
    let source = try arguments.value("restore").map { try Server.code.backup(named: $0, arguments) }
    let text = try bootstrapFile(arguments, restoring: source)
    let service = try SystemService(arguments)
    guard !fileExists(InstalledNode.clusterFile) || DepartedNode() != nil else {
      throw CommandFailure("this host has a node already, see \(InstalledNode.clusterFile) and: mesh-node status")
    }
    let file = try ClusterFile(parsing: Array(text.utf8), path: InstalledNode.clusterFile)
    if let unopened = source?.unopenedSecrets(for: file), !unopened.isEmpty, !arguments.flag("without-secrets") {
      throw CommandFailure(
        """
        the Secrets \(unopened.joined(separator: ", ")) open only with the join secret that the old cluster had at the time of the backup
        specify its file with --former-secret FILE, or continue with --without-secrets and apply them again
        """)
    }
    if file.nodes[0].name.string == "localhost", arguments.value("node") == nil {
      Terminal.warn("the node takes the host's name, localhost; each further host of that name needs: join --node NAME")
    }
    let (status, restored) = try await service.setUp(clusterFile: text, restoring: source) { $0.ready }
    try show(status, as: arguments.format) { status in
      (restored ?? []) + [
        "node \(status.node) of the new cluster \(status.cluster) \(status.ready ? "is ready" : "is not ready, see mesh-node status"); to add a host: mesh-node token create",
        "for the day that all hosts are lost, \(ClusterChecks.whatToKeep(secretAt: file.joinSecretPath))",
      ]
    }
    return .done
  }

  private static func bootstrapFile(_ arguments: Arguments, restoring source: (any RestorableBackup)?) throws -> String {
    guard source != nil || (arguments.value("former-secret") == nil && !arguments.flag("without-secrets")) else {
      throw UsageError("--former-secret and --without-secrets go with --restore FILE")
    }
    // Only a restore has a default for `--address`: this host's address on its default route.
    let defaultAddress = source == nil ? nil : IPAddress.beyondDefaultRoute.lazy.compactMap(\.sourceOfRoute).first
    guard arguments.operands.count <= 1, let cluster = arguments.operands.first ?? source?.nextName,
      let address = arguments.value("address") ?? defaultAddress.map({ "\($0)" })
    else { throw UsageError("specify the cluster and this host's address: bootstrap CLUSTER --address ADDRESS") }
    if let source, source.backup.cluster == cluster {
      throw UsageError(
        "the restored cluster needs a name of its own, such as \(source.nextName), so that no node of the old one joins it by mistake"
      )
    }
    return ClusterFile.text(
      bootstrapping: try DNSLabel(cluster), as: try nodeName(arguments), address: address,
      secondAddress: arguments.value("second-address"), locality: arguments.value("locality") ?? "",
      listen: arguments.value("listen"), isGateway: arguments.flag("gateway"), domains: source?.domains)
  }

  static let join = Command(
    "join", .run, scope: .node, operands: "[@FILE]", summary: "add this host to a cluster, using a join token",
    discussion: """
      Writes /etc/mesh/cluster.json, starts mesh-node.service and waits until the node is a member. It needs the
      package and root. The node takes the name of the host unless you give --node.

      The command asks for the token that mesh-node token create has printed on a member, or reads it from @FILE or from
      standard input. A token that is typed as an argument ends up in sudo's log.
      With a token from mesh-node site invite --guest, the host becomes a guest of that site instead.

      You can repeat the command. It leaves a healthy member as it is, and refuses options that differ from its file. After
      mesh-node node leave, other options or another cluster take effect, and the files that are in their way are renamed.
      """,
    examples: ["sudo mesh-node join", "sudo mesh-node join @token --locality eu/zone-b --gateway"],
    options: [.value("address", "ADDRESS", "this host's address (default: the one that the members see and reach)")]
      + nodeOptions
  ) { arguments in
    let usage = UsageError("specify one token; to create it, run on a member: mesh-node token create")
    guard arguments.operands.count <= 1 else { throw usage }
    let token: String = try arguments.operands.first.map(TokenArgument.text) ?? TokenArgument.asked()
    guard !token.isEmpty else { throw usage }
    if let guest = try GuestStart(token) { return try await guest.install(arguments) }
    let joining = try TokenStart(token)
    let service = try SystemService(arguments)
    // The cluster file to write; nil if this host keeps the one that it has.
    var newClusterFile: String?
    // A node that has left its cluster gets a new file if it joins another cluster, or with other options.
    let startsAfresh = DepartedNode().map { !joining.fits($0.file) || NodeOptions(arguments).differ(from: $0.file) } ?? false
    if fileExists(InstalledNode.clusterFile), !startsAfresh {
      let file = try ClusterFile(readingFile: InstalledNode.clusterFile)
      try joining.check(file, name: nil)
      try NodeOptions(arguments).requireAgreement(with: file)
      if let status = SystemService.statusOfHealthyMember(file) {
        try joining.token.requireKnownContact(among: SystemService.knownNodes(of: file))
        try show(status, as: arguments.format) {
          ["node \($0.node) at \($0.address) is already a member of the cluster \($0.cluster); the token was not used"]
        }
        return .done
      }
    } else {
      let name = try nodeName(arguments)
      let second = arguments.value("second-address")
      let own = try OwnAddress(joining: joining.token, arguments)
      try joining.checkIsFree(name, for: own.address)
      newClusterFile = ClusterFile.text(
        joining: joining.token, as: name, address: own.address, secondAddress: second,
        locality: arguments.value("locality") ?? "",
        listen: own.listen, isGateway: arguments.flag("gateway"), isInstalled: true)
    }
    try service.offer(joining.token)
    defer { unlink(InstalledNode.tokenFile) }
    let status = try await service.join(with: joining.token, clusterFile: newClusterFile)
    try show(status, as: arguments.format) { status in
      let grant = status.allow.map { " as a worker node for \($0.joined(separator: ", "))" } ?? ""
      return ["node \(status.node) at \(status.address) has joined the cluster \(status.cluster)" + grant]
    }
    let isControlNode = status.allow == nil
    if isControlNode, status.members.alive == 2, status.problems.contains(where: { $0.code == .singleVoter }) {
      Terminal.errorLine("two hosts have one voter: add a third host to survive the loss of one")
    }
    if let problem = try await service.reachabilityProblem() { Terminal.errorLine("warning: \(Terminal.clean(problem))") }
    return .done
  }

  private static func nodeName(_ arguments: Arguments) throws -> NodeName {
    let text = arguments.value("node") ?? (HostFile.text("/proc/sys/kernel/hostname") ?? "").prefix { $0 != "." }.lowercased()
    do { return try NodeName(text) } catch { throw UsageError("the node's name: \(error); choose one with --node NAME") }
  }
}

extension JoinTokenText {
  /// Throws unless the token lists one of these nodes. The cluster's name is not enough: `bootstrap` on two hosts makes two clusters
  /// of the same name.
  func requireKnownContact(among nodes: [String]) throws(CommandFailure) {
    guard !contactHosts.contains(where: { nodes.contains($0.name) }) else { return }
    throw CommandFailure(
      """
      this host belongs to another cluster named \(cluster), which has none of the token's nodes: \(contactList)
      To give that cluster up, stop \(InstalledNode.unit), move \(InstalledNode.clusterFile) and the contents of \
      \(InstalledNode.stateDirectory) away, and join again.
      """)
  }

  /// The address from which this host reaches the cluster, of another family than `second`.
  func sourceAddress(besides second: String? = nil) throws -> String {
    let sources = contactHosts.flatMap(\.addresses).compactMap(source(toward:))
    guard !sources.isEmpty else {
      throw CommandFailure("this host has no route to the nodes listed in the token: \(contactList)")
    }
    guard let own = sources.first(where: { $0.isV6 != second.map(AddressForm.isIPv6) }) else {
      throw UsageError("only the family of --second-address leads to the cluster; specify the other address with --address")
    }
    return "\(own)"
  }

  /// Each contact at the first of its addresses to which this host has a route.
  var peers: [NetworkChecks.Peer] {
    contactHosts.map { name, addresses in
      NetworkChecks.Peer(name: name, address: addresses.first { source(toward: $0) != nil } ?? addresses[0])
    }
  }

  private func source(toward host: String) -> IPAddress? { IPAddress(host)?.sourceOfRoute }
}
