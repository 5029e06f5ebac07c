import Admin
import CLinux
import Cluster
import Glibc
import Networking
import Nodes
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
      // Root must not write into folders of the package's user, who could have planted a symbolic link there.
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
      .value("threads", "N", "the number of proxy threads (default: one for each core)"),
      .value("workers", "N", "the same as --threads"),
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
  ) { arguments in
    let predecessor = Predecessor()
    guard await ServiceStart.pauseAfterFailure({ Signals.pending() }) else { return .done }
    do { return try await runNode(arguments, replacing: predecessor) } catch {
      let reason = (error as? UsageError)?.message ?? "\(error)"
      await predecessor?.report(failure: reason)
      guard predecessor == nil, ServiceStart.isUnderSystemd else { throw error }
      ServiceStart.show(reason)
      guard (error as? StartFailure)?.isFinal == true else {
        ServiceStart.noteFailure(reason)
        throw error
      }
      Terminal.error(reason)
      return .needsOperator
    }
  }

  private static func runNode(_ arguments: Arguments, replacing predecessor: Predecessor?) async throws -> ExitStatus {
    let token: String? = try TokenStart.text(arguments)
    let guest: GuestStart? = try token.flatMap { try GuestStart($0) }
    let joining: TokenStart? = guest == nil ? try token.map { try TokenStart($0) } : nil
    try guest?.prepare(arguments)
    try joining?.writeClusterFile(arguments)
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    // Only warn, since an error would keep a node down whose unit still has the options of its first start.
    if let conflict = NodeOptions(arguments).conflict(with: node, in: file) { Terminal.warn(conflict) }
    let cores = UInt64(max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN))))
    let drain = try arguments.duration("drain")
    let threadsOption = arguments.value("threads") == nil ? "workers" : "threads"
    var options = StartOptions(
      workers: Int(try arguments.number(threadsOption, in: 1...256) ?? cores),
      drain: drain, logFile: arguments.value("log"),
      token: joining?.token, rejoins: arguments.flag("rejoin"))
    if guest != nil { options.siteToken = token }
    // Omit the join options from the reload command, since they apply to one start only.
    var lasting = ["drain", "log"].compactMap { name in arguments.value(name).map { "--\(name)=\($0)" } }
    // A reload may start an earlier version, which does not know --threads.
    if let threads = arguments.value(threadsOption) { lasting.append("--workers=\(threads)") }
    options.reloadCommand = [ProgramArguments.all[0], "start", "--config", file.path, "--node", node.name.string] + lasting
    if predecessor == nil, let user = file.userInsteadOfRoot(of: node, logFile: options.logFile) {
      try user.startNode(options.reloadCommand.dropFirst() + (options.rejoins ? ["--rejoin"] : []), token: token)
    }
    do {
      try await NodeProcess.run(
        file: file, node: node, options: options, replacing: predecessor, askSuccessor: AdminClient(of: node, in: file).follow,
        signals: Signals.descriptor
      ) {
        Signals.pending()
      }
    } catch let error as Departed {
      Terminal.errorLine(error.description)
      // systemd counts a service that ends before it was ready as failed, whatever its exit code.
      ServiceManager.notify("READY=1")
      return .departed
    } catch {
      guard (error as? StartFailure)?.isFinal != true, let advice = file.adviceOnOwner(of: node) else { throw error }
      throw CommandFailure("\(error)\n\(advice)")
    }
    return .done
  }

  static let leave = Command(
    "leave", .operate, scope: .node, traits: [.cleansUp], summary: "remove this host's node from the cluster permanently",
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
        with: "sudo mesh-node join TOKEN (see 'Bring a node back' in the manual)")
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
