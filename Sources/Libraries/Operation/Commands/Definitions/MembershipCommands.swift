import AdminProtocol
import CLinux
import Cluster
import NodeSetup
import Primitives

/// Tokens, draining, forgetting, keys: what operators do to the cluster's nodes.
extension Command {
  static let token = Command(
    "token", .operate, scope: .cluster, traits: [.fitsEitherCluster], operands: "SUBCOMMAND",
    summary: "create, list and revoke join tokens",
    discussion: "A join token admits a node that is not listed in the cluster file.",
    subcommands: [
      Subcommand(
        name: "create", scope: .cluster, summary: "create a join token",
        discussion: """
          Prints the token once; the cluster does not store it. Save it on the new host in a file that only its owner can
          read. Then run mesh-node join @FILE there, or without the package, mesh-node start --token @FILE.

          By default the new node is a control node, which can administer the whole cluster. A worker node runs only the
          workloads that --allow permits. It never votes, has a role or changes the cluster. With --worker, --node NAME limits
          the token to a node of that name, unless the cluster file lists NAME.
          """,
        examples: [
          "mesh-node token create > token",
          "mesh-node token create --uses 3 --ttl 7d",
          "mesh-node token create --worker --allow shop --node w1",
        ], options: ["ttl", "uses", "worker", "allow"]),
      Subcommand(
        name: "list", scope: .cluster, summary: "list the tokens and the nodes that have used them",
        examples: ["mesh-node token list"]),
      Subcommand(
        name: "revoke", scope: .cluster, operands: "ID", summary: "revoke a token; nodes that have used it stay",
        examples: ["mesh-node token revoke ID"]),
    ],
    options: [
      .value("ttl", "TIME", "how long the token is valid (default: \(OptionDefault.tokenLifetime.asOption), at most 30d)"),
      .value("uses", "N", "how many nodes may use it (default: \(OptionDefault.tokenUses), at most 1000)"),
      .flag("worker", "admit worker nodes instead of control nodes"),
      .value("allow", "NAMESPACE[/ACCOUNT]", "with --worker: the workloads that they may run; repeatable"),
    ]
  ) { arguments in
    var arguments = arguments
    let workerName = arguments.flag("worker") ? try arguments.takeNameOfWorker() : nil
    let client = try AdminClient(arguments)
    switch (arguments.operands.first, arguments.operands.count) {
    case ("create", 1):
      let allow = arguments.allValues("allow")
      let hasGrant = !allow.isEmpty
      guard arguments.flag("worker") == hasGrant else {
        throw UsageError("--worker and --allow go together: token create --worker --allow NAMESPACE[/ACCOUNT]")
      }
      let request = TokenRequest(
        ttlSeconds: UInt64(max(0, (try arguments.duration("ttl") ?? OptionDefault.tokenLifetime).inSeconds)),
        uses: UInt32(try arguments.number("uses", in: 1...1000) ?? OptionDefault.tokenUses), allow: allow.isEmpty ? nil : allow,
        node: workerName)
      let route = allow.isEmpty ? AdminAPI.createToken : AdminAPI.createWorkerToken
      let reply = try client.call(route, request, timeout: .seconds(30))
      if let revoked = reply.revoked {
        Terminal.errorLine(
          "warning: a worker node could read the keys of earlier tokens, so these are revoked; create them again: "
            + revoked.joined(separator: ", "))
      }
      try reply.write(
        as: arguments.format,
        advice: [
          "Token \(reply.id) is valid until \(reply.expires). Save it in a file on the new host, and run there:",
          "  sudo mesh-node join @FILE" + (workerName.map { " --node \($0)" } ?? ""), "or, without the package:",
          "  mesh-node start --token @FILE --node \(workerName ?? "NAME") --address ADDRESS",
        ])
    case ("list", 1):
      try show(client.call(AdminAPI.tokens), as: arguments.format, table: tokenLines)
    case ("revoke", 2):
      let answer = try client.call(
        AdminAPI.revokeToken, NameRequest(name: arguments.operands[1]), timeout: .seconds(30))
      try show(answer, as: arguments.format)
    default: throw UsageError("expected token create, token list or token revoke ID")
    }
    return .done
  }

  static let grant = Command(
    "grant", .operate, scope: .cluster, mainOptions: "--allow NAMESPACE[/ACCOUNT]", operands: "NODE",
    summary: "set which workloads a worker node may run",
    discussion: """
      Replaces the node's whole list of namespaces and service accounts. mesh-node members shows the current lists.
      """,
    examples: ["mesh-node node grant w1 --allow shop --allow mail/sender"],
    options: [.value("allow", "NAMESPACE[/ACCOUNT]", "the workloads that it may run from now on; repeatable")]
  ) { arguments in
    guard arguments.operands.count == 1, arguments.value("allow") != nil else {
      throw UsageError("specify the worker node and its whole grant: grant NODE --allow NAMESPACE[/ACCOUNT]")
    }
    let request = GrantRequest(name: arguments.operands[0], allow: arguments.allValues("allow"))
    return try report(AdminClient(arguments).call(AdminAPI.grant, request, timeout: .seconds(30)), arguments)
  }

  static let drain = Command(
    "drain", .operate, scope: .node, operands: "[NODE]",
    summary: "take a node out of service for maintenance",
    discussion: """
      The node gets no new requests, and hands its roles and its vote to other nodes. The command returns when they have
      moved. The node stays a member, and stays drained across restarts until you run mesh-node node undrain. Without NODE, this
      host's node is drained. Calls to a workload's own address go on.

      The number of voters stays odd. So while one of three nodes is drained, only the leader votes. For a short restart, use
      mesh-node stop instead, which keeps all three votes.
      """,
    examples: ["mesh-node node drain", "mesh-node node drain n2"]
  ) { arguments in
    try callForNode(arguments, AdminAPI.drain)
  }

  static let undrain = Command(
    "undrain", .operate, scope: .node, operands: "[NODE]", summary: "put a drained node back into service",
    discussion: "Without NODE, it applies to this host's node.",
    examples: ["mesh-node node undrain", "mesh-node node undrain n2"]
  ) { arguments in
    try callForNode(arguments, AdminAPI.undrain)
  }

  static let forget = Command(
    "forget", .operate, scope: .cluster, operands: "NODE",
    summary: "remove a dead node from the cluster permanently",
    discussion: """
      Removes the node's vote, its certificate authority and its registry entries, and rotates the gossip key. A new node can
      then take the name, with a join token. For a node that is alive, use mesh-node node leave.

      Use --force for a compromised node. All other nodes refuse it and its workloads at once, even on open connections.
      For a control node, --force also revokes all join tokens and replaces the join secret.
      """,
    examples: ["mesh-node node forget n3", "mesh-node node forget n3 --force"],
    options: [.flag("force", "evict a compromised node, even if it is alive")]
  ) { arguments in
    guard let name = arguments.operands.first, arguments.operands.count == 1 else {
      throw UsageError("specify one node: forget NODE")
    }
    let request = ForgetRequest(name: name, force: arguments.flag("force") ? true : nil)
    return try report(AdminClient(arguments).call(AdminAPI.forget, request, timeout: .seconds(90)), arguments)
  }

  static let revokePermission = Command(
    "revoke-permission", .security, scope: .cluster, operands: "ID", summary: "take back a permission that an upgrade has kept",
    discussion: """
      An upgrade keeps the files, sockets, scripts, local endpoints and unrecorded kubeconfigs that the cluster was using.
      mesh-node check names each such permission with its ID. Afterwards, only the cluster file can permit the same.
      """,
    examples: ["mesh-node cluster revoke-permission kubeconfigs"]
  ) { arguments in
    guard let id = arguments.operands.first, arguments.operands.count == 1 else {
      throw UsageError("specify one permission: revoke-permission ID; mesh-node check names them")
    }
    let client = try AdminClient(arguments)
    return try report(client.call(AdminAPI.revokePermission, NameRequest(name: id), timeout: .seconds(45)), arguments)
  }

  static let rotateGossipKey = Command(
    "rotate-gossip-key", .security, scope: .cluster, summary: "replace the key that encrypts gossip",
    discussion: "The nodes still accept the previous key.",
    examples: ["mesh-node cluster rotate-gossip-key"]
  ) { arguments in
    try report(AdminClient(arguments).call(AdminAPI.rotateGossipKey, timeout: .seconds(30)), arguments)
  }

  static let rotateJoinSecret = Command(
    "rotate-join-secret", .security, scope: .cluster, summary: "replace the join secret and re-encrypt all Secrets",
    discussion: """
      Every running node writes the new secret to its joinSecretFile. A node that is down gets it from the others when it
      returns. The former secret no longer admits any node. Keep the new file with your backups, because later backups need
      it.
      """,
    examples: ["mesh-node cluster rotate-join-secret"]
  ) { arguments in
    try report(AdminClient(arguments).call(AdminAPI.rotateJoinSecret, timeout: .seconds(90)), arguments)
  }

  /// `roles transfer ROLE NODE`.
  static func transferRole(_ arguments: Arguments) throws -> ExitStatus {
    guard arguments.operands.count == 3, arguments.operands[0] == "transfer" else {
      throw UsageError("expected roles, or roles transfer ROLE NODE")
    }
    let request = TransferRequest(role: arguments.operands[1], node: arguments.operands[2])
    return try report(AdminClient(arguments).call(AdminAPI.transferRole, request, timeout: .seconds(30)), arguments)
  }

  /// Calls the route for the node that the operand names, or else for this host's node, and prints the reply.
  private static func callForNode(_ arguments: Arguments, _ route: AdminRoute<NameRequest, AdminAPI.Reply>) throws -> ExitStatus
  {
    guard arguments.operands.count <= 1 else { throw UsageError("specify one node") }
    var client = try AdminClient(arguments)
    let name = arguments.operands.first ?? client.node
    if arguments.namedNode == nil, !client.isListening, let named = client.localClient(of: name) { client = named }
    try client.awaitAnswer()
    let answer = try client.call(route, NameRequest(name: name), timeout: .seconds(90))
    return try report(answer, arguments)
  }
}

extension Arguments {
  /// Consumes `--node` if it names a future worker node. If it names a node in the cluster file, it selects the node to call.
  fileprivate mutating func takeNameOfWorker() throws -> String? {
    let listed = try ClusterFile.load(self).nodes.map(\.name.string)
    let names = allValues("node")
    values["node"] = names.filter(listed.contains)
    return names.last { !listed.contains($0) }
  }
}

extension TokenReply {
  /// Standard output has only the token, so that it can be redirected or piped.
  func write(as format: OutputFormat, advice: [String]) throws {
    try show(self, as: format) { [$0.token] }
    if format == .table { for line in advice { Terminal.errorLine(line) } }
  }
}

func tokenLines(_ tokens: [TokenInfo]) -> [String] {
  var table = Table("TOKEN", "STATE", "USES LEFT", "EXPIRES", "MADE AT", "CLASS", "ALLOW", "LET IN", states: [1])
  for token in tokens {
    table.row(
      token.id, token.state, "\(token.usesLeft)", token.expires, token.author,
      token.nodeClass + (token.node.map { " \($0)" } ?? ""), token.allow?.joined(separator: ",") ?? "all",
      token.joined.joined(separator: ","))
  }
  return table.isEmpty ? ["No tokens. Make one with: mesh-node token create"] : table.lines
}

/// What `start` needs beside the cluster file when a node joins with a token.
public struct TokenStart {
  public let token: JoinTokenText

  /// Reads `--token`, or the token that `mesh-node join` has left for the service.
  public static func text(_ arguments: Arguments) throws -> String? {
    let isOffered = try ClusterFile.path(arguments) == InstalledNode.clusterFile && fileExists(InstalledNode.tokenFile)
    guard let text = arguments.value("token") ?? (isOffered ? "@\(InstalledNode.tokenFile)" : nil) else {
      if arguments.value("join") != nil { throw UsageError("--join needs a token: --token @FILE") }
      return nil
    }
    return try TokenArgument.text(text)
  }

  public init(_ text: String) throws {
    do { token = try JoinTokenText(parsing: text) } catch { throw CommandFailure("\(error)") }
  }

  /// Writes the new node's cluster file unless one exists, as when a removed node rejoins.
  public func writeClusterFile(_ arguments: Arguments) throws {
    let path = try ClusterFile.path(arguments)
    guard !fileExists(path) else { return try check(ClusterFile(readingFile: path), name: arguments.value("node")) }
    let usage = UsageError("specify the name and the address of the new node: --node NAME --address ADDRESS")
    guard let text = arguments.value("node"), let name = try? NodeName(text) else { throw usage }
    let own = try OwnAddress(joining: token, arguments)
    // A loopback address is used only if `--address` names it.
    guard arguments.value("address") != nil || !AddressForm.isLoopback(own.address) else { throw usage }
    try checkIsFree(name, for: own.address)
    var token = token
    if let first = arguments.value("join") {
      guard token.prefer(contactAt: first) else {
        throw UsageError("the token does not list \(first); it lists \(token.contactList)")
      }
    }
    let file = ClusterFile.text(
      joining: token, as: name, address: own.address, secondAddress: arguments.value("second-address"),
      locality: arguments.value("locality") ?? "", listen: own.listen, isGateway: arguments.flag("gateway"))
    // Parse the file first, so that invalid arguments are reported before anything is written.
    _ = try ClusterFile(parsing: Array(file.utf8), path: path)
    try replaceFile(path, with: Array(file.utf8), mode: 0o644)
    Terminal.line("wrote \(path); later starts need no token: mesh-node start --node \(name)")
  }

  /// Throws if the token lists another node at this address, or a node of this name at another address.
  func checkIsFree(_ name: NodeName, for address: String) throws {
    if let other = token.contactHosts.first(where: {
      $0.name != name.string && $0.addresses.contains(AddressForm.canonical(address))
    }) {
      throw CommandFailure(
        "the cluster's node \(other.name) has the address \(address) already; give this host's own with --address, "
          + "or if \(other.name) is gone for good, run on a member: mesh-node node forget \(other.name)")
    }
    if let taken = token.address(of: name), taken != AddressForm.canonical(address) {
      throw CommandFailure(
        """
        the cluster has a node \(name) already, at \(taken); choose another name with --node NAME, or, when that one is gone for good, \
        let the cluster forget it and join with a new token: mesh-node node forget \(name)
        """)
    }
  }

  func fits(_ file: ClusterFile) -> Bool { file.cluster == token.cluster && file.trustDomain == token.trustDomain }

  /// Checks that the existing file matches: a token is valid only for its cluster, and a folder holds one node's file.
  func check(_ file: ClusterFile, name: String?) throws {
    guard fits(file) else {
      let advice =
        file.path == InstalledNode.clusterFile
        ? "to move this host, run mesh-node node leave and join again; if that cluster is lost, stop the node, "
          + "and move that file and the contents of \(InstalledNode.stateDirectory) away"
        : "join in an empty folder, or name another file with --config"
      throw CommandFailure(
        """
        the token is for cluster '\(token.cluster)' with trust domain \(token.trustDomain), and \(file.path) is of cluster \
        '\(file.cluster)' with \(file.trustDomain); \(advice)
        """)
    }
    guard let name, file.hasJoined, !file.nodes.contains(where: { $0.name.string == name }) else { return }
    throw CommandFailure(
      """
      \(file.path) was written for node \(file.nodes[0].name); to join as \(name), do so in an empty folder, or name another file \
      with --config
      """)
  }
}
