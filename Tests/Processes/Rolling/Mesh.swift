import TestSupport

/// Three nodes and three instances of the service `echo`, as real processes.
final class Mesh {
  private let cluster: ProcessCluster
  private let own: String
  private var workloads: [String: RunningProcess] = [:]
  /// Each start of a workload has a log of its own.
  private var starts = 0

  static let gatewayPort: UInt16 = 8080
  static let applicationPort: UInt16 = 9000

  init(program: String, own: String, nodeOptions: [String]) throws {
    self.own = own
    cluster = try ProcessCluster(program: program, nodes: 3, gateways: ["n1"], seed: Self.configuration)
    cluster.startOptions = nodeOptions
  }

  var directory: String { cluster.directory }
  var names: [String] { cluster.names }
  func address(_ node: String) -> String { cluster.address(node) }

  // MARK: Processes

  func start() throws {
    try cluster.initialize()
    try cluster.startAll()
    for node in names {
      try startWorkload(node)
      try startCaller(node)
    }
    for node in names { try waitUntilKnown(at: node) }
  }

  /// The application of a node, as a workload.
  private func startWorkload(_ node: String) throws {
    starts += 1
    let process = try cluster.run(
      as: "echo-\(node)-\(starts)", on: node,
      ["--service", "echo", "--name", "echo-\(node)", "--port", "\(Self.applicationPort)", "--service-port", "80"],
      command: origin("echo-\(node)", node, Self.applicationPort, ledger: "\(directory)/ledger-\(node)"))
    workloads[node] = process
    try eventually("echo on \(node) to be healthy; see \(process.log)") { process.output.contains(": healthy") }
  }

  /// A workload that only calls others.
  private func startCaller(_ node: String) throws {
    try cluster.run(
      as: "caller-\(node)", on: node, ["--service", "caller", "--name", "caller-\(node)", "--port", "9100"],
      command: origin("caller", node, 9100, ledger: "/dev/null"))
    try eventually("the caller on \(node) to be registered") { outboundPort(node) != nil }
  }

  private func origin(_ name: String, _ node: String, _ port: UInt16, ledger: String) -> [String] {
    [own, "origin", "--name", name, "--address", address(node), "--port", "\(port)", "--ledger", ledger]
  }

  /// The port through which the caller of a node reaches the mesh.
  func outboundPort(_ node: String) -> UInt16? {
    let line = cluster.log("caller-\(node)").split(separator: "\n").last { $0.contains("outbound proxy http://") }
    return line?.split(separator: ":").last.flatMap { UInt16($0) }
  }

  func restartWorkload(_ node: String) throws {
    try workloads[node]?.stop()
    try startWorkload(node)
  }

  /// Stops a node in order and starts it again; its workloads go on running and register anew.
  func restartNode(_ node: String) throws {
    try cluster.process(node).stop()
    try cluster.startAll()
    for name in names { try waitUntilKnown(at: name) }
  }

  private func waitUntilKnown(at node: String) throws {
    try eventually("\(node) to know three healthy instances") { try cluster.healthy("echo", at: node).count == names.count }
  }

  func keepFiles() throws { try cluster.keepFiles() }
  func end() { cluster.end() }

  private static let configuration = """
    apiVersion: v1
    kind: Service
    metadata: { name: echo }
    spec:
      selector: { app: echo }
      ports: [{ name: http, port: 80 }]
    ---
    apiVersion: networking.istio.io/v1
    kind: Gateway
    metadata: { name: entrance }
    spec:
      selector: { istio: ingressgateway }
      servers:
        - port: { number: 8080, name: http, protocol: HTTP }
          hosts: ["*"]
    ---
    apiVersion: networking.istio.io/v1
    kind: VirtualService
    metadata: { name: entrance }
    spec:
      hosts: ["*"]
      gateways: [entrance]
      http:
        - route: [{ destination: { host: echo } }]

    """
}
