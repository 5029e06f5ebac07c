import AdminProtocol
import Cluster
import FoundationEssentials
import Glibc
import NodeSetup
import Primitives
import Problems

/// The node that systemd runs on a host with the package.
struct SystemService {
  private let user: HostUser
  private let timeout: Duration
  private static let journalLines = 8
  /// A member that lags behind the log may refuse a new token for a moment.
  private static let refusalGracePeriod: Duration = .seconds(5)

  static let joinAfterLeaving: String = "sudo mesh-node join, since the node has left its cluster"

  /// Also true while the unit starts or stops, and between two starts.
  static var isActive: Bool {
    guard Systemctl.isRunning, let state = try? Systemctl.property("ActiveState", of: InstalledNode.unit) else { return false }
    return !["inactive", "failed"].contains(state)
  }

  /// For advice only. Whether the service's last start has ended with the exit code for a node that has left its cluster.
  static var hasLeft: Bool {
    guard Systemctl.isRunning else { return false }
    return (try? Systemctl.property("ExecMainStatus", of: InstalledNode.unit)) == "\(ExitStatus.departed.rawValue)"
  }

  init(_ arguments: Arguments) throws {
    timeout = try arguments.duration("timeout") ?? OptionDefault.readyTimeout
    guard (arguments.value("config") ?? InstalledNode.clusterFile) == InstalledNode.clusterFile else {
      throw UsageError("the service reads \(InstalledNode.clusterFile); leave out --config")
    }
    guard Systemctl.isRunning, fileExists(InstalledNode.configurationDirectory) else {
      throw CommandFailure(
        """
        this needs systemd and the package mesh-node.deb or mesh-node.rpm
        to run a node without them, see: mesh-node start --help
        """)
    }
    guard geteuid() == 0 else { throw CommandFailure("only root can set up \(InstalledNode.unit): run this with sudo") }
    user = try HostUser(InstalledNode.user)
  }

  /// Puts a token where the service's next start finds it.
  func offer(_ token: JoinTokenText) throws {
    try replaceFile(InstalledNode.tokenFile, with: Array(token.text.utf8), mode: 0o600)
    guard chown(InstalledNode.tokenFile, user.id, user.group) == 0 else {
      throw CommandFailure("\(InstalledNode.tokenFile): \(errorText(errno))")
    }
  }

  /// Starts the node and waits for it. After a failure a new cluster file and restored data are removed, so that the command can be repeated.
  ///
  /// - Parameter text: nil keeps the file that is there. Otherwise the files of a node that has left are moved away.
  /// - Returns: the node's status once `isDone` holds, and the summary of the restore if there was one.
  func setUp(
    clusterFile text: String?, restoring source: (any RestorableBackup)? = nil, isDone: (NodeStatus) -> Bool
  ) async throws -> (status: NodeStatus, restored: [String]?) {
    let path = InstalledNode.clusterFile
    guard let text else { return (try await start(ClusterFile(readingFile: path), isDone), nil) }
    let file = try ClusterFile(parsing: Array(text.utf8), path: path)
    let ports = file.nodes[0].ipAddresses.flatMap { NetworkChecks.freePorts(file.ports, at: $0) }
    if let obstacle = ports.first(where: { $0.outcome == .error }) {
      throw CommandFailure("the node could not start: \(obstacle.finding)")
    }
    if let departed = DepartedNode() {
      let isSameCluster =
        file.hasJoined && file.cluster == departed.file.cluster && file.trustDomain == departed.file.trustDomain
      try departed.retire(isSameNode: isSameCluster && file.nodes[0].name == departed.file.nodeOfThisHost.name)
    }
    try replaceFile(path, with: Array(text.utf8), mode: 0o644)
    // Set the mode explicitly, regardless of root's umask.
    chmod(path, 0o644)
    var restored: [String]?
    do {
      if !file.hasJoined, !fileExists(file.joinSecretPath) {
        try ChildProcess.output(of: ["/proc/self/exe", "cluster", "init", "--config", path], user: user)
      }
      restored = try source.map { source in
        try file.asOwner { try source.restore(into: file) }
      }
      // The ports of restored Gateways may be in use on this host, which is easier to fix with the node running.
      // So a restored node need not become ready: it is enough that it has a leader and has run for some seconds.
      let status = try await start(file) { isDone($0) || (source != nil && $0.consensus.leader != nil && $0.uptimeSeconds > 5) }
      return (status, restored)
    } catch {
      try? Systemctl.run("stop", InstalledNode.unit)
      if unlink(path) == 0 { Terminal.errorLine("the node is stopped and \(path) removed, so you can repeat the command") }
      if restored != nil {
        try? file.asOwner { try FileManager.default.removeItem(atPath: file.dataDirectory(of: file.nodes[0])) }
      }
      throw error
    }
  }

  /// Sets up a joining node. Where it finds no member in time, the failure names the token's nodes that this host cannot reach.
  func join(with token: JoinTokenText, clusterFile text: String?) async throws -> NodeStatus {
    do {
      return try await setUp(clusterFile: text) { $0.ready && $0.members.alive > 1 && $0.trustBundleVersion > 0 }.status
    } catch let failure as CommandFailure where failure.code == ETIMEDOUT {
      let results = NetworkChecks.reachability(of: token.peers, MeshPorts(of: token), severity: .error)
      let obstacles = results.filter { $0.outcome == .error }.flatMap { [$0.finding, $0.remedy].compactMap(\.self) }
      throw CommandFailure(([failure.message] + obstacles).joined(separator: "\n"))
    }
  }

  /// The present members, and the nodes through which this one has joined.
  static func knownNodes(of file: ClusterFile) throws -> [String] {
    try client(of: file).call(AdminAPI.members).map(\.name) + file.nodes.map(\.name.string)
  }

  /// Why other members cannot call the node that has just joined; nil when they can, or none says.
  func reachabilityProblem() async throws -> String? {
    let client = Self.client(of: try ClusterFile(readingFile: InstalledNode.clusterFile))
    // Retry, since the other members may not know the new node's address yet.
    for _ in 0..<5 {
      guard let found = try? client.call(AdminAPI.reachability) else { break }
      if found.problem != nil || !found.reachedFrom.isEmpty { return found.problem }
      try await Task.sleep(for: .milliseconds(200))
    }
    return nil
  }

  /// nil unless the node runs, is ready and has a leader.
  static func statusOfHealthyMember(_ file: ClusterFile) -> NodeStatus? {
    guard let status = try? client(of: file).call(AdminAPI.status) else { return nil }
    return status.ready && status.consensus.leader != nil && refusal(in: status) == nil ? status : nil
  }

  private static func refusal(in status: NodeStatus) -> Problem? { status.problems.first { $0.code == .notAMember } }

  private static func client(of file: ClusterFile) -> AdminClient {
    AdminClient(node: file.nodeOfThisHost.name.string, socketPath: file.adminSocketPath(of: file.nodeOfThisHost))
  }

  private func start(_ file: ClusterFile, _ isDone: (NodeStatus) -> Bool) async throws -> NodeStatus {
    let node = file.nodeOfThisHost
    let client = Self.client(of: file)
    Terminal.errorLine("starting node \(node.name) at \(node.address) …")
    try? Systemctl.run("reset-failed", InstalledNode.unit)
    try Systemctl.run("enable", InstalledNode.unit)
    do { try Systemctl.run("restart", InstalledNode.unit) } catch { throw failure("node \(node.name) did not start") }
    let deadline = ContinuousClock.now + timeout
    var lastUnrefused = ContinuousClock.now
    while ContinuousClock.now < deadline {
      let status = try? client.call(AdminAPI.status)
      if let status, isDone(status) { return status }
      if let refusal = status.flatMap(Self.refusal) {
        guard lastUnrefused.duration(to: .now) < Self.refusalGracePeriod else { throw CommandFailure(refusal.text) }
      } else {
        lastUnrefused = .now
      }
      try await Task.sleep(for: .milliseconds(200))
    }
    throw failure("node \(node.name) is no member of the cluster after \(Int(timeout.inSeconds)) s", code: ETIMEDOUT)
  }

  private func failure(_ summary: String, code: Int32? = nil) -> CommandFailure {
    let command = ["journalctl", "--identifier=mesh-node", "--output=cat", "--lines=\(Self.journalLines)"]
    let lines = ((try? ChildProcess.output(of: command)) ?? "").split(separator: "\n").map { "  " + Terminal.clean(String($0)) }
    return CommandFailure(
      (["\(summary); the end of its log:"] + lines + ["see also: mesh-node check"]).joined(separator: "\n"), code: code)
  }
}
