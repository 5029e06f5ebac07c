import FoundationEssentials
import Glibc

/// A mesh of real processes in a directory and on loopback addresses of its own.
///
/// Whatever happens to the test process, a watcher ends the processes of `mesh-node` and removes the directory.
open class ProcessCluster {
  public let directory: String
  /// n1, n2, … of the cluster file.
  public let names: [String]
  public private(set) var processes: [String: RunningProcess] = [:]
  private let program: String
  private let network: String
  private var lifeline: Int32?
  /// Directories of nodes that do not live in the cluster's own.
  private var homes: [String: String] = [:]
  private var commands = 0
  /// What the nodes' environment has besides the test's own, as `NAME=value`.
  public var environment: [String] = []
  /// How nodes are started.
  public var startOptions = ["--threads", "1"]
  /// What nodes are started by, with their command line as further arguments.
  public var wrapper: [String] = []

  /// The servers and files of these tests lie on the nodes' own host.
  private static let permissions: String = #""fileRoots": ["/"], "socketRoots": ["/"], "localEndpointNamespaces": ["*"],"#

  /// - Parameters:
  ///   - gateways: nodes that are gateways; nil means all.
  ///   - settings: further keys of cluster.json, each followed by a comma.
  ///   - seed: the first configuration.
  public init(
    program: String = Programs.meshNode, nodes: Int, gateways: Set<String>? = nil, settings: String = "", seed: String?
  ) throws {
    self.program = program
    directory = try makeTemporaryDirectory()
    let network = "127.\(Int.random(in: 1...254)).\(Int.random(in: 0...254))"
    self.network = network
    names = (1...nodes).map { "n\($0)" }
    lifeline = try Self.startWatcher(directory)
    let list = names.enumerated().map { index, name in
      #"    { "name": "\#(name)", "address": "\#(network).\#(index + 1)", "locality": "local/z\#(index + 1)", "#
        + #""gateway": \#(gateways?.contains(name) ?? true) }"#
    }
    try write(
      """
      {
        "cluster": "proof",
        "accessLog": "stdout", "config": ["seed"], \(settings) \(Self.permissions)
        "nodes": [
      \(list.joined(separator: ",\n"))
        ]
      }
      """, to: clusterFile)
    mkdir("\(directory)/seed", 0o700)
    if let seed { try write(seed, to: "\(directory)/seed/services.yaml") }
  }

  public var clusterFile: String { "\(directory)/cluster.json" }

  deinit { end() }

  /// Kills every process and removes the directory.
  public func end() {
    for process in processes.values { process.kill() }
    processes = [:]
    if let writer = lifeline.take() { close(writer) }
  }

  /// Leaves the directory where it is when the cluster ends.
  public func keepFiles() throws { try write("", to: "\(directory)/keep") }

  /// A shell that waits for the end of this process or of the cluster, then kills what runs from `directory`.
  private static func startWatcher(_ directory: String) throws -> Int32 {
    let pipe = "\(directory)/lifeline"
    guard mkfifo(pipe, 0o600) == 0 else { throw Unexpected("mkfifo: \(String(cString: strerror(errno)))") }
    // The directory is an argument, so that the script's own command line does not look like a process of the cluster.
    let script = """
      trap '' INT HUP TERM
      cat "$1/lifeline" > /dev/null
      for entry in /proc/[0-9]*; do
        if tr '\\0' ' ' < $entry/cmdline 2> /dev/null | grep -q -- "--config $1/"; then kill -9 ${entry#/proc/}; fi
      done
      [ -e "$1/keep" ] || rm -rf "$1"
      """
    // The shell's own shell: an orphan at once, so that nobody has to wait for it.
    let shell = try RunningProcess(["/bin/sh", "-c", "(\(script)) &", "watcher", directory])
    try shell.ended()
    let writer = open(pipe, O_WRONLY | O_CLOEXEC)
    guard writer >= 0 else { throw Unexpected("\(pipe): \(String(cString: strerror(errno)))") }
    return writer
  }

  // MARK: Processes

  /// Of a node of the cluster file, or of another one by its number.
  public func address(_ node: String) -> String { "\(network).\(node.dropFirst())" }
  public func logPath(_ name: String) -> String { "\(directory)/\(name).log" }
  public func log(_ name: String) -> String { text(of: logPath(name)) }

  /// Makes the join secret.
  public func initialize() throws {
    let result = try command(["cluster", "init"])
    guard result.status == 0 else { throw Unexpected("init: \(result.errors)") }
  }

  @discardableResult
  public func start(_ node: String, file: String? = nil, options: [String] = []) throws -> RunningProcess {
    let command = [program, "start", "--node", node, "--config", file ?? clusterFile]
    return try spawn(node, wrapper + command + startOptions + options, environment: environment)
  }

  /// Starts a node that no cluster file of the others names, on a host of its own.
  @discardableResult
  public func join(_ node: String, token: String, options: [String] = []) throws -> RunningProcess {
    try spawn(
      node,
      [
        program, "start", "--node", node, "--config", "\(home(of: node))/cluster.json", "--address", address(node), "--token",
        token,
      ] + startOptions + options)
  }

  /// `mesh-node run`: a workload behind a node, with the process's name as the log's.
  @discardableResult
  public func run(
    as name: String, on node: String, _ options: [String], command: [String], environment: [String] = []
  ) throws -> RunningProcess {
    try spawn(
      name, [program, "run", "--node", node, "--config", clusterFile] + options + ["--"] + command, environment: environment)
  }

  private func spawn(_ name: String, _ command: [String], environment: [String] = []) throws -> RunningProcess {
    let process = try RunningProcess(command, environment: environment, log: logPath(name))
    processes[name] = process
    return process
  }

  /// A directory of its own for a node, as on another host.
  public func home(of node: String) throws -> String {
    if let home = homes[node] { return home }
    let home = "\(directory)/\(node)"
    guard mkdir(home, 0o700) == 0 else { throw Unexpected("mkdir \(home): \(String(cString: strerror(errno)))") }
    homes[node] = home
    return home
  }

  /// The cluster file of a node.
  public func file(of node: String) -> String { homes[node].map { "\($0)/cluster.json" } ?? clusterFile }
  public func dataDirectory(_ node: String) -> String { "\(homes[node] ?? directory)/.mesh/\(node)" }

  /// Starts the nodes that are not running and waits until they agree on members, a leader and the first configuration.
  public func startAll() throws {
    for node in names where processes[node]?.isRunning != true { try start(node) }
    try waitUntilFormed()
  }

  public func waitUntilFormed() throws {
    try eventually("all nodes to be ready and alive to each other") { try names.allSatisfy(isFormed) }
  }

  /// Whether a node serves, and sees all others and a leader.
  private func isFormed(_ node: String) throws -> Bool {
    struct Status: Decodable {
      struct Members: Decodable { var alive: Int }
      struct Consensus: Decodable { var leader: String? }
      var ready: Bool
      var servedRevision: UInt64
      var members: Members
      var consensus: Consensus
    }
    let status: Status = try ask(node, "/v1/status")
    return status.ready && status.members.alive == names.count && status.consensus.leader != nil && status.servedRevision > 0
  }

  public func process(_ name: String) throws -> RunningProcess {
    guard let process = processes[name] else { throw Unexpected("there is no process \(name)") }
    return process
  }

  /// Sends a signal that ends a process, and waits for that.
  @discardableResult
  public func end(_ name: String, with signal: Int32 = SIGKILL) throws -> Int32 {
    let process = try process(name)
    process.signal(signal)
    return try process.ended()
  }

  // MARK: Questions

  public struct CommandResult {
    public var status: Int32
    public var output: String
    public var errors: String
  }

  /// Runs a command of `mesh-node` to its end.
  /// - Parameter environment: `NAME=value` each, beside what the tests have.
  public func command(
    _ arguments: [String], node: String? = nil, input: String? = nil, file: String? = nil, environment: [String] = []
  ) throws -> CommandResult {
    commands += 1
    let stem = "\(directory)/command-\(commands)"
    if let input { try write(input, to: "\(stem).in") }
    let process = try RunningProcess(
      [program] + arguments + ["--config", file ?? clusterFile] + (node.map { ["--node", $0] } ?? []),
      environment: environment, log: "\(stem).out", errors: "\(stem).err", input: input == nil ? "/dev/null" : "\(stem).in")
    let status = try process.ended()
    return CommandResult(status: status, output: process.output, errors: text(of: "\(stem).err"))
  }

  /// What a node answers on its admin socket.
  public func ask<Value: Decodable>(_ node: String, _ path: String, as type: Value.Type = Value.self) throws -> Value {
    let answer = try RawClient(path: "\(dataDirectory(node))/admin.sock").request("GET", path)
    guard answer.status == 200 else { throw Unexpected("\(node) \(path): \(answer.status) \(answer.body)") }
    return try JSONDecoder().decode(Value.self, from: Data(answer.body.utf8))
  }

  /// Instances of a service that a node sees as healthy: node and version.
  public func healthy(_ service: String, at node: String) throws -> [(node: String, version: String)] {
    struct Service: Decodable {
      struct Endpoint: Decodable {
        var node: String
        var version: String
        var health: String
      }
      var name: String
      var endpoints: [Endpoint]
    }
    let services: [Service] = try ask(node, "/v1/services")
    let found = services.first { $0.name == service }?.endpoints ?? []
    return found.filter { $0.health == "healthy" }.map { ($0.node, $0.version) }
  }
}
