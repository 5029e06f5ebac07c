import AdminProtocol
import Cluster
import Glibc
import NodeSetup
import Primitives

/// The demo's processes: starts them, notices their deaths, starts them again, ends them all.
final class DemoCluster {
  private var lock: DirectoryLock?
  let plan: DemoPlan
  private let options: DemoOptions
  /// The user of the applications; nil: the one who runs the demo.
  private let user: String?
  private(set) var children: [Child] = []
  let logDirectory: String

  struct Child {
    enum Kind: Equatable {
      case node(String)
      case workload(DemoPlan.Workload)
    }
    let kind: Kind
    let arguments: [String]
    var process: ChildProcess?
    /// The PID of a node process started by `mesh-node node reload` or by the user instead of by the demo.
    var replacement: pid_t?
    var processID: pid_t? { replacement ?? process?.pid }
    var restartAt: ContinuousClock.Instant?
    var isNode: Bool { if case .node = kind { true } else { false } }
    var name: String {
      switch kind {
      case .node(let name): name
      case .workload(let workload): workload.label
      }
    }
  }

  init(plan: DemoPlan, options: DemoOptions, logDirectory: String? = nil, user: String? = nil) throws {
    self.plan = plan
    self.options = options
    self.user = user
    self.logDirectory = logDirectory ?? plan.file.resolved(".mesh/logs")
    try createDirectories(self.logDirectory)
    if plan.startsNodes, !fileExists(plan.file.joinSecretPath) { try JoinSecret.create(at: plan.file.joinSecretPath) }
    children = (plan.startsNodes ? plan.nodes.map(child) : []) + plan.workloads.map(child)
  }

  private func child(_ node: ClusterFile.Node) -> Child {
    let start = ["start", "--node", node.name.string, "--threads", "1", "--config", plan.file.path]
    return Child(kind: .node(node.name.string), arguments: [options.programs.meshNode] + start)
  }

  private func child(_ workload: DemoPlan.Workload) -> Child {
    let config = ["--config", plan.file.path]
    let run =
      [
        "run", "--node", workload.node, "--service", workload.service, "--version", workload.version, "--port",
        "\(workload.port)",
        "--service-port", "9080", "--service-account", DemoPlan.serviceAccount(of: workload.service), "--health-path",
        "/health", "--stop-timeout",
        "3s", "--address", workload.address,
      ] + (options.capturesCalls ? ["--capture", "private"] : []) + (user.map { ["--user", $0] } ?? [])
    let application = [
      options.programs.bookinfo, workload.service, "--version", workload.version, "--port", "\(workload.port)", "--address",
      workload.address,
    ]
    return Child(kind: .workload(workload), arguments: [options.programs.meshNode] + run + config + ["--"] + application)
  }

  /// Starts a workload beside those of the plan.
  func add(_ workload: DemoPlan.Workload) throws {
    children.append(child(workload))
    try start(children.count - 1)
  }

  /// Starts relays that keep the product page's first URL and each dashboard up while their node is down. Call before `startAll`.
  func startStandIns() throws {
    try createDirectories(plan.file.demoDirectory)
    lock = try DirectoryLock(directory: plan.file.demoDirectory)
    func standIn(for node: ClusterFile.Node, among nodes: [ClusterFile.Node], port: UInt16) {
      StandIn.start(at: node.address, port: port) { [file = plan.file] in
        nodes.first { $0.name != node.name && AdminSocket(of: $0, in: file).isListening }?.address
      }
    }
    for gateway in plan.gateways.prefix(1) { standIn(for: gateway, among: plan.gateways, port: plan.gatewayPort) }
    for node in plan.nodes { standIn(for: node, among: plan.nodes, port: DashboardAccess.usualPort) }
  }

  func startAll() throws {
    for index in children.indices { try start(index) }
  }

  private func start(_ index: Int) throws {
    let child = children[index]
    var environment = currentEnvironment()
    // All hosts use the same secret, so that they share sessions. It protects nothing: Bookinfo accepts any password.
    environment["SESSION_SECRET"] = "bookinfo of \(plan.file.cluster)"
    environment["CLUSTER_NAME"] = plan.file.cluster.string
    let log = open("\(logDirectory)/\(child.name).log", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
    guard log >= 0 else { throw CommandFailure("\(logDirectory)/\(child.name).log: \(errorText(errno))") }
    defer { close(log) }
    children[index].process = try ChildProcess(child.arguments, environment: environment, output: log, diesWithParent: true)
    children[index].restartAt = nil
  }

  /// A process has ended or was started again.
  struct Event {
    let text: String
    /// The node that has ended.
    var endedNode: String?
  }

  /// Reaps children that ended, and starts those again whose time has come.
  func supervise(restartAfter: Duration?) throws -> [Event] {
    var events: [Event] = []
    for index in children.indices {
      let before = children[index]
      let wasRunning = before.processID != nil
      let reason = before.process?.poll()
      if reason != nil { children[index].process = nil }
      if before.isNode { children[index].replacement = replacement(of: children[index]) }
      if children[index].processID != nil {
        children[index].restartAt = nil
      } else if wasRunning {
        // Do not restart a node that has left the cluster permanently.
        let restartAfter = reason == .status(ExitStatus.departed.rawValue) ? nil : restartAfter
        children[index].restartAt = restartAfter.map { .now + $0 }
        events.append(Event(text: ending(of: before, reason, restartAfter), endedNode: before.isNode ? before.name : nil))
      } else if let at = before.restartAt, at <= .now {
        try start(index)
        events.append(Event(text: "\(before.name) started again"))
      }
    }
    return events
  }

  private func ending(of child: Child, _ reason: ChildProcess.ExitReason?, _ restartAfter: Duration?) -> String {
    let plan = restartAfter.map { "; starting it again in \(age($0.inSeconds))" } ?? ""
    guard let reason, reason != .signal(SIGKILL) else {
      return "\(child.name) \(reason == nil ? "ended" : "was killed")\(plan)"
    }
    let log = "\(logDirectory)/\(child.name).log"
    return "\(child.name) ended (\(reason))\(lastLine(of: log).map { ": \($0)" } ?? "")\(plan); log: \(log)"
  }

  /// The last line of a log, for a person who wants to know why a process ended.
  private func lastLine(of path: String) -> String? {
    guard let bytes = try? readFile(path, bytesMax: 256 << 20) else { return nil }
    return bytes.split(separator: ASCII.newline).last.map { Terminal.clean(String(decoding: $0.suffix(300), as: UTF8.self)) }
  }

  /// The process that holds a node's data directory lock, if it is not the demo's own child.
  private func replacement(of child: Child) -> pid_t? {
    plan.nodes.first { $0.name.string == child.name }.flatMap {
      NodeLock(of: $0, in: plan.file).holder(otherThan: child.process?.pid)
    }
  }

  func isRunning(_ name: String) -> Bool {
    children.first { $0.name == name }.map { $0.processID != nil } ?? (client(name)?.isListening == true)
  }

  /// Sends SIGKILL to the process with this name.
  func killNow(_ name: String) {
    for child in children where child.name == name { send(SIGKILL, to: child) }
  }

  private func send(_ signal: Int32, to child: Child) {
    child.process?.signal(signal)
    if let replacement = child.replacement { kill(replacement, signal) }
  }

  func restart(_ name: String) throws {
    guard let index = children.firstIndex(where: { $0.name == name }), children[index].process == nil else { return }
    try start(index)
  }

  /// Ends everything: workloads first, so they leave in order, then nodes; what does not end is killed.
  func stopAll() {
    stop(children.indices.filter { !children[$0].isNode }, within: .seconds(8))
    stop(children.indices.filter { children[$0].isNode }, within: .seconds(8))
  }

  private func stop(_ indices: [Int], within limit: Duration) {
    let deadline = ContinuousClock.now + limit
    for index in children.indices { children[index].restartAt = nil }
    // Also send SIGCONT, since a process paused by SIGSTOP must resume in order to exit.
    for index in indices { for signal in [SIGTERM, SIGCONT] { send(signal, to: children[index]) } }
    while indices.contains(where: { children[$0].processID != nil }) {
      _ = try? supervise(restartAfter: nil)
      if ContinuousClock.now > deadline { for index in indices { send(SIGKILL, to: children[index]) } }
      pause(.milliseconds(20))
    }
  }

  func client(_ node: String) -> AdminClient? {
    guard let entry = plan.nodes.first(where: { $0.name.string == node }) else { return nil }
    return AdminClient(node: node, socketPath: plan.file.adminSocketPath(of: entry))
  }

  /// The admin client of the first node that runs.
  func anyClient(avoiding node: String? = nil) -> AdminClient? {
    plan.nodes.map(\.name.string).first { $0 != node && isRunning($0) }.flatMap { client($0) }
  }

  /// Nil when all nodes are alive and ready, each role has a live holder and each workload is healthy, as every node sees it.
  func whatIsMissing() -> String? {
    if let child = children.first(where: { $0.processID == nil }) { return "\(child.name) does not run" }
    for client in plan.nodes.compactMap({ client($0.name.string) }) {
      do {
        if let missing = try whatIsMissing(on: client) { return "\(client.node) \(missing)" }
      } catch { return "\(client.node) does not answer" }
    }
    return nil
  }

  private func whatIsMissing(on client: AdminClient) throws -> String? {
    let alive = try client.call(AdminAPI.members, timeout: .seconds(2)).count { $0.state == "alive" }
    guard alive == plan.nodes.count else { return "sees \(alive) of \(plan.nodes.count) nodes alive" }
    let held = try client.call(AdminAPI.roles, timeout: .seconds(2)).count { $0.holder != nil && $0.holderState == "alive" }
    guard held == 3 else { return "sees \(held) of 3 roles on live nodes" }
    let status = try client.call(AdminAPI.status, timeout: .seconds(2))
    guard status.ready else { return "is not ready" }
    guard status.revision > 0, status.servedRevision == status.revision else { return "does not serve the configuration yet" }
    let healthy = try client.call(AdminAPI.services, timeout: .seconds(2)).flatMap(\.endpoints).count { $0.health == "healthy" }
    return healthy == plan.workloads.count ? nil : "sees \(healthy) of \(plan.workloads.count) workloads healthy"
  }
}
