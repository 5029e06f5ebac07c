import AdminProtocol
import Cluster
import Glibc
import NodeSetup
import Primitives

extension Command {
  static let initialize = Command(
    "init", .run, scope: .stoppedNode, summary: "create the join secret that all hosts of a cluster share",
    discussion: """
      Writes 32 random bytes, in hexadecimal, to the joinSecretFile of the cluster file. Only the owner can read it. Run this
      on one host, and copy the file to the others. The cluster refuses a node that does not know the secret.
      """,
    examples: ["mesh-node cluster init"]
  ) { arguments in
    let file = try ClusterFile.load(arguments)
    guard !file.hasJoined else {
      throw CommandFailure(
        "\(file.path) belongs to a node that joins with a token; it needs no join secret, and a new one would keep it out of its cluster"
      )
    }
    do {
      try file.asOwner { try JoinSecret.create(at: file.joinSecretPath) }
    } catch let error as FileError {
      // Writing as the node's user has failed, so try as the present one. That is not done in the package's state directory:
      // root must not write into folders of the package's user, who could have planted a symbolic link there.
      guard !file.joinSecretPath.hasPrefix("\(InstalledNode.stateDirectory)/"),
        (try? JoinSecret.create(at: file.joinSecretPath)) != nil
      else { throw CommandFailure("\(error)") }
      Terminal.errorLine(
        "the secret belongs to root; for the package's node, give it and its folder to the user \(InstalledNode.user)")
    }
    let message = "wrote \(file.joinSecretPath); copy it to every host of the cluster, then: \(file.startCommand(of: "NAME"))"
    return try report(["file": file.joinSecretPath, "message": message], arguments)
  }

  static let start = Command(
    "start", .run, scope: .stoppedNode, summary: "run one node in the foreground",
    discussion: """
      The node keeps its identity and state in its data directory. Never delete files there to repair it.

      Ctrl-C, SIGTERM and mesh-node stop shut it down: it withdraws its workloads, lets running requests finish and tells the
      other nodes. After mesh-node node leave, this command exits with code 3 until you give --rejoin.

      Started by root with the package's data directory, the node runs as the user mesh, as the service does.
      """,
    examples: ["mesh-node start", "mesh-node start --token @token --node n4 --address 10.0.0.4"],
    options: [
      // /etc/default/mesh-node may say --workers, and a node of 0.6.0 starts its successor with it.
      .value("threads", "N", "the number of proxy threads (default: one for each core)").stored(as: "workers"),
      .value("drain", "TIME", "how long running requests may take at shutdown (default: terminationDrainDuration, 5s)"),
      .value("log", "FILE", "write the node's log to FILE instead of standard error"),
      .flag("rejoin", "bring back a node that has left the cluster"),
    ]
      + CommandOption.section(
        "joining with a token",
        [
          .value("token", "@FILE", "join with the token in FILE; - reads it from standard input"),
          .value("join", "ADDRESS", "which of the nodes listed in the token to contact first"),
          .value("address", "ADDRESS", "the address of the new node (default: the one that the members see)"),
          .value("listen", "ADDRESS", "the local address to listen on, if NAT translates --address"),
          .value("second-address", "ADDRESS", "on a dual-stack host, its address of the other IP family"),
          .value("locality", "REGION/ZONE", "the region and zone of the new node"),
          .flag("gateway", "run an ingress gateway on the new node"),
        ]), formats: []
  ) { try await Server.code.start($0) }

  static let leave = Command(
    "leave", .operate, scope: .node, summary: "remove this host's node from the cluster permanently",
    discussion: """
      The node withdraws its workloads, hands its roles and its vote to other nodes, and stops. It is no longer a member, and
      does not start again unless you run mesh-node start --rejoin. If it will never return, also run mesh-node node forget NODE on
      another host. Afterwards, mesh-node join can give the host another name or cluster.

      The command fails, and the node keeps running, if the other nodes would have no quorum. In a terminal, it asks for
      confirmation. To shut a node down for a while, use mesh-node stop instead.
      """,
    examples: ["sudo mesh-node node leave", "sudo mesh-node node leave --yes"],
    options: [.flag("yes", "do not ask for confirmation")]
  ) { arguments in
    let client = try AdminClient(arguments)
    if !arguments.flag("yes"), isatty(STDIN_FILENO) == 1, isatty(STDERR_FILENO) == 1 { try confirmLeaving(client) }
    try client.awaitAnswer()
    let file = try ClusterFile.load(arguments)
    let lock = NodeLock(of: try file.chosenNode(arguments), in: file)
    let isInstalled = file.path == InstalledNode.clusterFile
    var answer = try client.call(AdminAPI.leave, timeout: .seconds(120))
    try await awaitEnd(of: client.node, lock, isInstalled: isInstalled)
    if isInstalled {
      answer["message"]?.replace(
        "mesh-node start --rejoin --node \(client.node)",
        with: "sudo mesh-node join (see 'Bring a node back' in the manual)")
    }
    return try report(answer, arguments)
  }

  private static func awaitEnd(of node: String, _ lock: NodeLock, isInstalled: Bool) async throws {
    let deadline = ContinuousClock.now + CommandLineLimits.stopTimeout
    // systemd starts the node once more, which then ends with the exit code that keeps it stopped.
    while lock.holder() != nil || (isInstalled && SystemService.isActive) {
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("node \(node) has left the cluster, but its process still runs; to end it: mesh-node stop")
      }
      try await Task.sleep(for: .milliseconds(100))
    }
  }

  private static func confirmLeaving(_ client: AdminClient) throws {
    try client.requireListening()
    Terminal.errorLine("To shut the node down and keep it in the cluster, use mesh-node stop instead.")
    Terminal.write("Remove node \(client.node) from the cluster permanently? [y/N] ", to: STDERR_FILENO)
    guard ["y", "yes"].contains(readLine()?.lowercased().filter { !$0.isWhitespace }) else {
      throw CommandFailure("not confirmed; node \(client.node) stays in the cluster")
    }
  }
}
