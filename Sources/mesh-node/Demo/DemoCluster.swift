import Admin
import CLinux
import Cluster
import Glibc
import Networking
import Nodes
import Primitives

/// The demo's processes: starts them, notices their deaths, starts them again, ends them all.
final class DemoCluster {
  let plan: DemoPlan
  private let programs: DemoPrograms
  private let sessionSecret: String
  private let capturesCalls: Bool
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
    var lastExit: String?
    var restartAt: ContinuousClock.Instant?
    var name: String {
      switch kind {
      case .node(let name): name
      case .workload(let workload): workload.label
      }
    }
  }

  /// - Parameter capturesCalls: the applications know nothing of the mesh.
  init(plan: DemoPlan, programs: DemoPrograms, capturesCalls: Bool = false) throws {
    self.capturesCalls = capturesCalls
    self.plan = plan
    self.programs = programs
    sessionSecret = hexString((0..<16).map { _ in UInt8.random(in: 0...255) })
    logDirectory = plan.file.resolved(".mesh/logs")
    try checkDataDirectories()
    try checkPortsAreFree()
    do { try createDirectories(logDirectory) } catch { throw CommandFailure("\(error)") }
    if access(plan.file.joinSecretPath, F_OK) != 0 {
      do { try JoinSecret.create(at: plan.file.joinSecretPath) } catch { throw CommandFailure("\(error)") }
    }
    children = childrenToStart()
  }

  private func childrenToStart() -> [Child] {
    let config = ["--config", plan.file.path]
    let nodes = plan.nodes.map { node in
      Child(
        kind: .node(node.name.string),
        arguments: [programs.meshNode, "start", "--node", node.name.string, "--workers", "1"] + config)
    }
    return nodes + plan.workloads.map(child)
  }

  private func child(_ workload: DemoPlan.Workload) -> Child {
    let config = ["--config", plan.file.path]
    let run =
      [
        "run", "--node", workload.node, "--service", workload.service, "--version", workload.version, "--port",
        "\(workload.port)",
        "--service-port", "9080", "--service-account", workload.serviceAccount, "--health-path", "/health", "--stop-timeout",
        "3s",
      ] + (capturesCalls ? ["--capture", "private"] : [])
    let application = [
      programs.bookinfo, workload.service, "--version", workload.version, "--port", "\(workload.port)", "--address",
      workload.address,
    ]
    return Child(kind: .workload(workload), arguments: [programs.meshNode] + run + config + ["--"] + application)
  }

  /// Starts a workload beside those of the plan.
  func add(_ workload: DemoPlan.Workload) throws {
    children.append(child(workload))
    try start(children.count - 1)
  }

  func startAll() throws {
    for index in children.indices { try start(index) }
  }

  private func start(_ index: Int) throws {
    let child = children[index]
    var environment = currentEnvironment()
    environment["SESSION_SECRET"] = sessionSecret
    environment["CLUSTER_NAME"] = plan.file.cluster.string
    let log = open("\(logDirectory)/\(child.name).log", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
    guard log >= 0 else { throw CommandFailure("\(logDirectory)/\(child.name).log: \(errorText(errno))") }
    defer { close(log) }
    children[index].process = try ChildProcess(child.arguments, environment: environment, output: log, diesWithParent: true)
    children[index].restartAt = nil
  }

  /// Reaps children that ended; starts those again whose time has come. Returns what happened, in words.
  func supervise(restartAfter: Duration?) throws -> [String] {
    var events: [String] = []
    for index in children.indices {
      if let process = children[index].process, let reason = process.poll() {
        children[index].process = nil
        children[index].lastExit = reason.description
        // Who has left for good stays out.
        let restartAfter = reason == .status(ExitStatus.departed.rawValue) ? nil : restartAfter
        children[index].restartAt = restartAfter.map { .now + $0 }
        let plan = restartAfter.map { "; starting it again in \(Int($0.inSeconds)) s" } ?? ""
        let log = "\(logDirectory)/\(children[index].name).log"
        let words = reason == .signal(SIGKILL) ? "" : lastLine(of: log).map { ": \($0)" } ?? ""
        events.append("\(children[index].name) ended (\(reason))\(words)\(plan); log: \(log)")
      }
      if children[index].process == nil, let at = children[index].restartAt, at <= .now {
        try start(index)
        events.append("\(children[index].name) started again")
      }
    }
    return events
  }

  func isRunning(_ name: String) -> Bool { children.contains { $0.name == name && $0.process != nil } }

  /// kill -9.
  func killNow(_ name: String) {
    children.first { $0.name == name }?.process?.signal(SIGKILL)
  }

  func restart(_ name: String) throws {
    guard let index = children.firstIndex(where: { $0.name == name }), children[index].process == nil else { return }
    try start(index)
  }

  /// Ends everything: workloads first, so they leave in order, then nodes; what does not end is killed.
  func stopAll() {
    let isNode: (Child) -> Bool = { if case .node = $0.kind { true } else { false } }
    stop(children.indices.filter { !isNode(children[$0]) }, within: .seconds(8))
    stop(children.indices.filter { isNode(children[$0]) }, within: .seconds(8))
  }

  private func stop(_ indices: [Int], within limit: Duration) {
    let deadline = ContinuousClock.now + limit
    for index in indices { children[index].process?.signal(SIGTERM) }
    while indices.contains(where: { children[$0].process != nil }) {
      for index in indices where children[index].process?.poll() != nil { children[index].process = nil }
      if ContinuousClock.now > deadline {
        for index in indices { children[index].process?.signal(SIGKILL) }
      }
      pause(.milliseconds(20))
    }
  }

  func client(_ node: String) -> AdminClient? {
    guard let entry = plan.nodes.first(where: { $0.name.string == node }) else { return nil }
    return AdminClient(node: node, socketPath: plan.file.adminSocketPath(of: entry))
  }

  /// The admin client of the first node that runs.
  var anyClient: AdminClient? { plan.nodes.first { isRunning($0.name.string) }.flatMap { client($0.name.string) } }

  /// Three alive nodes, every role held by a live one, every workload healthy, one revision everywhere.
  func isWhole() throws -> Bool {
    for node in plan.nodes {
      guard let client = client(node.name.string) else { return false }
      let members = try client.call(AdminAPI.members, timeout: .seconds(2))
      let roles = try client.call(AdminAPI.roles, timeout: .seconds(2))
      let services = try client.call(AdminAPI.services, timeout: .seconds(2))
      let status = try client.call(AdminAPI.status, timeout: .seconds(2))
      let healthy = services.flatMap(\.endpoints).filter { $0.health == "healthy" }.count
      guard members.filter({ $0.state == "alive" }).count == plan.nodes.count, roles.count == 3,
        roles.allSatisfy({ $0.holder != nil && $0.holderState == "alive" }), healthy == plan.workloads.count, status.ready,
        status.revision > 0, status.servedRevision == status.revision
      else { return false }
    }
    return true
  }
}

// MARK: - Checks before anything is started

extension DemoCluster {
  /// A directory left by another cluster or node is told before anything starts.
  private func checkDataDirectories() throws {
    for node in plan.nodes {
      let directory = plan.file.dataDirectory(of: node)
      guard let bytes = try? readFile("\(directory)/node.json", bytesMax: CommandLineLimits.nodeFile.bytes) else { continue }
      let owner = try? JSONValue(parsing: bytes, limits: CommandLineLimits.nodeFile)
      guard owner?["cluster"]?.string == "\(plan.file.cluster)", owner?["node"]?.string == node.name.string else {
        throw CommandFailure(
          """
          \(directory) holds the data of another node or cluster: \(String(decoding: bytes, as: UTF8.self).filter { $0 != "\n" })
          remove it, or start over with: mesh-node demo --fresh
          """)
      }
    }
  }

  /// The last line of a log, for a person who wants to know why a process ended.
  private func lastLine(of path: String) -> String? {
    guard let bytes = try? readFile(path, bytesMax: 256 << 20) else { return nil }
    return bytes.split(separator: 0x0A).last.map { Terminal.clean(String(decoding: $0.suffix(300), as: UTF8.self)) }
  }

  private func checkPortsAreFree() throws {
    let ports = plan.file.ports
    var wanted: [(address: String, port: UInt16, what: String)] = []
    for node in plan.nodes {
      // Not the metrics port: an installed node has that of 127.0.0.1.
      for (port, what) in [(ports.mesh, "mesh"), (ports.link, "cluster link"), (ports.health, "health")] {
        wanted.append((node.address, port, "\(what) port of \(node.name)"))
      }
      if node.gateway { wanted.append((node.address, DemoPlan.gatewayPort, "gateway of \(node.name)")) }
    }
    for workload in plan.workloads { wanted.append((workload.address, workload.port, workload.label)) }
    let taken = wanted.filter { !isFree($0.address, $0.port) }
    guard taken.isEmpty else {
      let list = taken.map { "  \($0.address):\($0.port)  \($0.what)" }.joined(separator: "\n")
      throw CommandFailure(
        "these ports are in use:\n\(list)\nIs another demo running? Find the program with: ss -ltnp | grep \(taken[0].port)")
    }
  }

  private func isFree(_ address: String, _ port: UInt16) -> Bool {
    guard let ip = IPAddress(address) else { return false }
    do {
      _ = try Listener(on: .ip(ip, port: port))
      return true
    } catch { return false }
  }
}
