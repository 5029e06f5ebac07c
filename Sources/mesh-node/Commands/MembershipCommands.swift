import Admin
import CLinux
import Cluster
import Nodes
import Primitives

/// Tokens, draining, forgetting, keys: what operators do to the cluster's nodes.
extension Command {
  static let token = Command(
    "token", .operate, operands: "create | list | revoke ID",
    summary: "make, list and revoke tokens that let nodes join which no cluster file names",
    discussion: """
      create   prints a token; write it to a file on the new host, readable by its owner only, and there:
               mesh-node join @FILE, or without the package: mesh-node start --token @FILE --node NAME --address ADDRESS
      list     shows the tokens that are known, how many nodes each may still let in, and whom it has let in
      revoke   lets nobody in with that token any more; nodes that are in stay
      A node joins as a control node, which administers the whole cluster, unless the token is made with --worker. A worker node runs
      workloads of its grant only, and never votes, holds a role or changes the cluster. With --worker, --node NAME makes the token
      good for that name alone, unless cluster.json lists NAME.
      The token is shown once. The cluster keeps only what is derived from it.
      """,
    options: [
      .value("ttl", "TIME", "how long the token lets nodes in (default: 1h, at most 720h)"),
      .value("uses", "N", "how many nodes it lets in (default: 1)"),
      .flag("worker", "it lets in worker nodes"),
      .value("allow", "NAMESPACE[/ACCOUNT]", "with --worker: the workloads that they may run; can be repeated"),
    ]
  ) { arguments in
    var arguments = arguments
    let bound = arguments.flag("worker") ? try arguments.takeNameOfWorker() : nil
    let client = try AdminClient(arguments)
    switch (arguments.operands.first, arguments.operands.count) {
    case ("create", 1):
      let allow = arguments.allValues("allow")
      guard arguments.flag("worker") != allow.isEmpty else {
        throw UsageError("--worker and --allow go together: token create --worker --allow NAMESPACE[/ACCOUNT]")
      }
      let request = TokenRequest(
        ttlSeconds: UInt64(max(0, try arguments.duration("ttl", default: .seconds(3600)).inSeconds)),
        uses: UInt32(try arguments.number("uses", default: 1, in: 1...1000)), allow: allow.isEmpty ? nil : allow, node: bound)
      // A route of its own: a node of an earlier version would ignore the grant, and make a control node's token.
      let route = allow.isEmpty ? AdminAPI.createToken : AdminAPI.createWorkerToken
      let reply = try client.call(route, request, timeout: .seconds(30))
      if let revoked = reply.revoked {
        Terminal.errorLine(
          "warning: a worker node could read the keys of earlier tokens, so these are revoked; make them anew: "
            + revoked.joined(separator: ", "))
      }
      try show(reply, as: arguments.format) { reply in
        [
          reply.token, "", "Token \(reply.id), good until \(reply.expires). On the new host, with the token in a file:",
          "  sudo mesh-node join @FILE" + (bound.map { " --node \($0)" } ?? ""), "or, without the package:",
          "  mesh-node start --token @FILE --node \(bound ?? "NAME") --address ADDRESS",
        ]
      }
    case ("list", 1):
      try show(client.call(AdminAPI.tokens), as: arguments.format, table: tokenLines)
    case ("revoke", 2):
      let answer = try client.call(
        AdminAPI.revokeToken, NameRequest(name: arguments.operands[1]), timeout: .seconds(30))
      Terminal.line(answer["message"] ?? "revoked")
    default: throw UsageError("say what to do: token create, token list, or token revoke ID")
    }
    return .done
  }

  static let grant = Command(
    "grant", .operate, mainOptions: "--allow NAMESPACE[/ACCOUNT]", operands: "NODE",
    summary: "replace the namespaces and accounts whose workloads a worker node may run",
    discussion: "mesh-node members shows the present grants.",
    options: [.value("allow", "NAMESPACE[/ACCOUNT]", "the workloads that it may run from now on; can be repeated")]
  ) { arguments in
    guard arguments.operands.count == 1, arguments.value("allow") != nil else {
      throw UsageError("name the worker node and its whole grant: grant NODE --allow NAMESPACE[/ACCOUNT]")
    }
    let request = GrantRequest(name: arguments.operands[0], allow: arguments.allValues("allow"))
    let answer = try AdminClient(arguments).call(AdminAPI.grant, request, timeout: .seconds(30))
    Terminal.line(answer["message"] ?? "done")
    return .done
  }

  static let drain = Command(
    "drain", .operate, operands: "[NODE]",
    summary: "take a node out of service: no new requests, no role, no vote; it stays a member",
    discussion: """
      Returns when the node's roles and vote have moved. It stays so over restarts, until: mesh-node undrain NODE
      Without NODE, the node that answers is drained.
      """
  ) { arguments in
    try about(arguments, AdminAPI.drain)
  }

  static let undrain = Command(
    "undrain", .operate, operands: "[NODE]", summary: "put a drained node back into service"
  ) { arguments in
    try about(arguments, AdminAPI.undrain)
  }

  static let forget = Command(
    "forget", .operate, operands: "NODE",
    summary: "remove a dead node for good: its vote, its authority, its rows",
    discussion: """
      Afterwards a new node may take the name, with keys of its own: with the join secret when the cluster file names it, else
      with a token. Gossip gets a new key. A node that is alive is refused; end it with: mesh-node leave
      --force shuts out a node that runs: all others refuse it and its workloads at once, also on open connections, and only a new
      token lets it in again. --force also revokes what the node knew, alive or not: all join tokens, and the join secret.
      """,
    options: [.flag("force", "also a node that is alive; revokes all tokens and changes the join secret")]
  ) { arguments in
    guard let name = arguments.operands.first, arguments.operands.count == 1 else {
      throw UsageError("say which node: forget NODE")
    }
    let request = ForgetRequest(name: name, force: arguments.flag("force") ? true : nil)
    let answer = try AdminClient(arguments).call(AdminAPI.forget, request, timeout: .seconds(90))
    Terminal.line(answer["message"] ?? "done")
    return .done
  }

  static let rotateGossipKey = Command(
    "rotate-gossip-key", .operate, summary: "seal gossip with a new key; the one before it is still accepted"
  ) { arguments in
    let answer = try AdminClient(arguments).call(
      AdminAPI.rotateGossipKey, timeout: .seconds(30))
    Terminal.line(answer["message"] ?? "rotated")
    return .done
  }

  static let rotateJoinSecret = Command(
    "rotate-join-secret", .operate, summary: "give the cluster a new join secret, and seal its Secrets anew",
    discussion: """
      Every running node gets it and writes it to its joinSecretFile; a node that is away gets it from the others when it comes back.
      The former secret lets nobody in any more. Keep the new file with your backups: those made from now on need it.
      """
  ) { arguments in
    let answer = try AdminClient(arguments).call(
      AdminAPI.rotateJoinSecret, timeout: .seconds(90))
    Terminal.line(answer["message"] ?? "rotated")
    return .done
  }

  /// `roles transfer ROLE NODE`.
  static func transferRole(_ arguments: Arguments) throws -> ExitStatus {
    guard arguments.operands.count == 3, arguments.operands[0] == "transfer" else {
      throw UsageError("say which role goes where: roles transfer ROLE NODE")
    }
    let request = TransferRequest(role: arguments.operands[1], node: arguments.operands[2])
    let answer = try AdminClient(arguments).call(
      AdminAPI.transferRole, request, timeout: .seconds(30))
    Terminal.line(answer["message"] ?? "moved")
    return .done
  }

  private static func about(_ arguments: Arguments, _ route: AdminRoute<NameRequest, AdminAPI.Reply>) throws -> ExitStatus {
    guard arguments.operands.count <= 1 else { throw UsageError("name one node") }
    let client = try AdminClient(arguments)
    let name = arguments.operands.first ?? client.node
    let answer = try client.call(route, NameRequest(name: name), timeout: .seconds(60))
    Terminal.line(answer["message"] ?? "done")
    return .done
  }
}

extension Arguments {
  /// Removes the `--node` that names a future worker node. A node of the cluster file is the one to talk to, as in every command.
  fileprivate mutating func takeNameOfWorker() throws -> String? {
    let listed = try ClusterFile.load(self).nodes.map(\.name.string)
    let names = allValues("node")
    values["node"] = names.filter(listed.contains)
    return names.last { !listed.contains($0) }
  }
}

func tokenLines(_ tokens: [TokenInfo]) -> [String] {
  var table = Table("TOKEN", "STATE", "USES LEFT", "EXPIRES", "MADE AT", "CLASS", "ALLOW", "LET IN", states: [1])
  for token in tokens {
    table.row(
      token.id, token.state, "\(token.usesLeft)", token.expires, token.author,
      (token.nodeClass ?? "control") + (token.node.map { " \($0)" } ?? ""), token.allow?.joined(separator: ",") ?? "all",
      token.joined.joined(separator: ","))
  }
  return table.isEmpty ? ["No tokens. Make one with: mesh-node token create"] : table.lines
}

/// What `start` needs beside the cluster file when a node joins with a token.
struct TokenStart {
  let token: JoinTokenText

  /// Reads `--token`, or the token that `mesh-node join` has left for the service.
  static func text(_ arguments: Arguments) throws -> String? {
    let isOffered = ClusterFile.path(arguments) == InstalledNode.clusterFile && fileExists(InstalledNode.tokenFile)
    guard let text = arguments.value("token") ?? (isOffered ? "@\(InstalledNode.tokenFile)" : nil) else {
      if arguments.value("join") != nil { throw UsageError("--join needs a token: --token @FILE") }
      return nil
    }
    return try TokenArgument.text(text)
  }

  init(_ text: String) throws {
    do { token = try JoinTokenText(parsing: text) } catch { throw CommandFailure("\(error)") }
  }

  /// Writes the cluster file of the new node, unless there is one, as where a node was forgotten and joins anew.
  func writeClusterFile(_ arguments: Arguments) throws {
    let path = ClusterFile.path(arguments)
    guard !fileExists(path) else { return try check(ClusterFile(readingFile: path), name: arguments.value("node")) }
    guard let text = arguments.value("node"), let name = try? NodeName(text),
      case let own = try OwnAddress(joining: token, arguments),
      arguments.value("address") != nil || !AddressForm.isLoopback(own.address)
    else { throw UsageError("a node that joins says who and where it is: --node NAME --address ADDRESS") }
    try checkIsFree(name, for: own.address)
    var token = token
    if let first = arguments.value("join") {
      guard token.prefer(contactAt: first) else {
        throw UsageError("the token does not know \(first); it names \(token.contactList)")
      }
    }
    let file = ClusterFile.text(
      joining: token, as: name, address: own.address, secondAddress: arguments.value("second-address"),
      locality: arguments.value("locality") ?? "", listen: own.listen, isGateway: arguments.flag("gateway"))
    do {
      // A mistake in the arguments is told before anything is written.
      _ = try ClusterFile(parsing: Array(file.utf8), path: path)
      try replaceFile(path, with: Array(file.utf8), mode: 0o644)
    } catch { throw CommandFailure("\(error)") }
    Terminal.line("wrote \(path); later starts need no token: mesh-node start --node \(name)")
  }

  func checkIsFree(_ name: NodeName, for address: String) throws {
    if let taken = token.address(of: name), taken != AddressForm.canonical(address) {
      throw CommandFailure(
        """
        the cluster has a node \(name) already, at \(taken); choose another name, or, when that one is gone for good, \
        let the cluster forget it and join with a new token: mesh-node forget \(name)
        """)
    }
  }

  /// A token lets nobody into another cluster than its own, and a folder has the file of one node.
  func check(_ file: ClusterFile, name: String?) throws {
    guard file.cluster == token.cluster, file.trustDomain == token.trustDomain else {
      throw CommandFailure(
        """
        the token is for cluster '\(token.cluster)' with trust domain \(token.trustDomain), and \(file.path) is of cluster \
        '\(file.cluster)' with \(file.trustDomain); join in an empty folder, or name another file with --config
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
