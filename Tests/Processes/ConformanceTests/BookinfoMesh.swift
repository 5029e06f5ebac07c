import AdminProtocol
import FoundationEssentials
import Glibc
import MeshObjects
import TestSupport
import Testing

/// Three nodes and Bookinfo as processes: productpage and details on n1, which is the gateway, reviews on n2, ratings on n3.
@BlockingThread
final class BookinfoMesh {
  struct Workload: Sendable {
    var service: String
    var version: String
    var node: Int
    var port: UInt16
    var environment: [String: String] = [:]
  }

  private let cluster: ProcessCluster
  nonisolated let directory: String
  /// Where the stub of a service outside the mesh listens.
  nonisolated let outside: String
  private var applied: Set<ObjectName> = []

  struct ObjectName: Hashable {
    var kind: String
    var namespace: String
    var name: String
  }

  func address(_ node: Int) -> String { cluster.address("n\(node)") }

  init() throws {
    // Where the tests' token issuer is.
    cluster = try ProcessCluster(nodes: 3, gateways: ["n1"], settings: #""keySetHosts": ["localhost"],"#, seed: nil)
    directory = cluster.directory
    outside = cluster.address("n9")
    try cluster.initialize()
    if Conformance.isPrivileged { try BookService.writeCertificates(in: directory) }
    try startNodes()
    for workload in Self.workloads { try start(workload) }
    try eventually("three nodes to serve") { try status(3).members.alive == 3 }
    _ = try apply(kubernetes: "bookinfo.yaml")
    try awaitEndpoints(Self.workloads)
  }

  private static let workloads = [
    Workload(service: "productpage", version: "v1", node: 1, port: 9080),
    Workload(service: "details", version: "v1", node: 1, port: 9081),
    Workload(service: "reviews", version: "v1", node: 2, port: 9083),
    Workload(service: "reviews", version: "v2", node: 2, port: 9084),
    Workload(service: "reviews", version: "v3", node: 2, port: 9085),
    Workload(service: "ratings", version: "v1", node: 3, port: 9082),
  ]

  func stop() { cluster.end() }

  // MARK: Processes

  /// The gateway's node has its own /etc/hosts and trusts the stub's authority, where that is possible.
  private func startNodes() throws {
    if Conformance.isPrivileged {
      let hosts = "\(directory)/hosts"
      try write("127.0.0.1 localhost\n\(outside) \(BookService.host)\n", to: hosts)
      cluster.wrapper = ["unshare", "--mount", "sh", "-c", "mount --bind '\(hosts)' /etc/hosts && exec \"$0\" \"$@\""]
      cluster.environment = ["SSL_CERT_FILE=\(BookService.authority(in: directory))"]
    }
    try cluster.start("n1")
    (cluster.wrapper, cluster.environment) = ([], [])
    for node in ["n2", "n3"] { try cluster.start(node) }
  }

  @discardableResult
  func start(_ workload: Workload) throws -> RunningProcess {
    let port = "\(workload.port)"
    let options =
      ["--service", workload.service, "--version", workload.version, "--port", port, "--service-port", "9080"]
      + ["--service-account", "bookinfo-\(workload.service)", "--health-path", "/health", "--stop-timeout", "3s"]
    let application = [
      Programs.bookinfo, workload.service, "--version", workload.version, "--port", port, "--address",
      address(workload.node),
    ]
    return try cluster.run(
      as: "\(workload.service)-\(workload.version)", on: "n\(workload.node)", options, command: application,
      environment: workload.environment.map { "\($0.key)=\($0.value)" })
  }

  /// Runs a workload that is not of Bookinfo, until the test ends it.
  func run(_ service: String, node: Int, _ options: [String], _ application: [String]) throws -> RunningProcess {
    let options = ["--service", service, "--stop-timeout", "3s"] + options
    let process = try cluster.run(as: service, on: "n\(node)", options, command: application)
    for name in cluster.names {
      try eventually("\(name) to see \(service) healthy") { try !cluster.healthy(service, at: name).isEmpty }
    }
    return process
  }

  /// Runs `body` while a further workload is in the mesh.
  func with<Result>(_ workload: Workload, _ body: () throws -> Result) throws -> Result {
    let process = try start(workload)
    defer {
      process.signal(SIGTERM)
      _ = try? process.ended()
    }
    try awaitEndpoints([workload])
    return try body()
  }

  /// Waits until every node sees these workloads healthy.
  private func awaitEndpoints(_ wanted: [Workload]) throws {
    for node in cluster.names {
      for workload in wanted {
        try eventually("\(node) to see \(workload.service)-\(workload.version) healthy") {
          try cluster.healthy(workload.service, at: node).contains { $0.version == workload.version }
        }
      }
    }
  }

  // MARK: The command line

  /// Runs `mesh-node` and gives what it prints.
  func command(_ arguments: [String], node: Int = 1) throws -> String {
    let result = try cluster.command(arguments, node: "n\(node)")
    guard result.status == 0 else {
      throw Unexpected("mesh-node \(arguments): exit code \(result.status)\n\(result.output)\(result.errors)")
    }
    return result.output
  }

  private func ask<Answer: Decodable>(_ arguments: [String], as type: Answer.Type, node: Int = 1) throws -> Answer {
    try JSONDecoder().decode(type, from: Data(command(arguments + ["-o", "json"], node: node).utf8))
  }

  func status(_ node: Int) throws -> NodeStatus { try ask(["status"], as: NodeStatus.self, node: node) }

  func clusters(_ node: Int) throws -> [ClusterConfigInfo] {
    try ask(["config", "clusters"], as: [ClusterConfigInfo].self, node: node)
  }

  // MARK: Configuration

  /// Applies files of `networking`, all as one change, and waits until every node serves them.
  @discardableResult
  func apply(_ files: [String]) throws -> ApplyReport {
    try apply(paths: files.map { "networking/\($0).yaml" })
  }

  func apply(kubernetes file: String) throws -> ApplyReport { try apply(paths: ["platform/kube/\(file)"]) }

  private func apply(paths: [String]) throws -> ApplyReport {
    let folder = try #require(Conformance.bookinfo)
    let files = paths.flatMap { ["-f", "\(folder)/\($0)"] }
    let report = try ask(["apply", "--wait"] + files, as: ApplyReport.self)
    for change in report.changes where change.action != "skipped" {
      applied.insert(ObjectName(kind: change.kind, namespace: change.namespace, name: change.name))
    }
    #expect(report.serving.sorted() == ["n1", "n2", "n3"], "\(paths)")
    #expect(report.findings.filter { $0.level == "error" }.isEmpty, "\(paths)")
    return report
  }

  /// The mesh with the gateway and these files of `networking`, applied one after the other, and nothing else.
  func use(_ files: String...) throws {
    let networking = applied.filter { !["Service", "ServiceAccount"].contains($0.kind) }
    for (namespace, objects) in Dictionary(grouping: networking, by: \.namespace) {
      _ = try command(["delete", "--wait", "-n", namespace] + objects.map { "\($0.kind)/\($0.name)" })
    }
    applied.subtract(networking)
    for file in ["bookinfo-gateway"] + files { try apply([file]) }
  }

  // MARK: What can be observed

  func visitor(port: UInt16 = 8080) -> Visitor { Visitor(address: address(1), port: port) }

  /// Lines of a node's access log, that contain all of `words`.
  func accessLog(_ node: Int, _ words: String...) -> [Substring] {
    cluster.log("n\(node)").split(separator: "\n").filter { line in words.allSatisfy(line.contains) }
  }

  /// Requests that reached workloads of `app` on a node, by its metrics; only those whose series carry `label`, if given.
  func requests(_ node: Int, to app: String, _ label: String = "") throws -> Int {
    let labels = ["reporter=\"destination\"", "destination_app=\"\(app)\"", label].filter { !$0.isEmpty }
    let page = try Visitor(address: address(node), port: 15020).get("/metrics").text
    return page.split(separator: "\n").filter { line in
      line.hasPrefix("istio_requests_total{") && labels.allSatisfy(line.contains)
    }.compactMap { $0.split(separator: " ").last.flatMap { Double($0) } }.reduce(0) { $0 + Int($1) }
  }
}

/// Starts the mesh before a suite's tests and ends it after them.
struct RunningMesh: SuiteTrait, TestScoping {
  @TaskLocal static var current: BookinfoMesh?

  func provideScope(for test: Test, testCase: Test.Case?, performing body: @Sendable () async throws -> Void) async throws {
    let mesh = try await BookinfoMesh()
    do {
      try await Self.$current.withValue(mesh) { try await body() }
    } catch {
      await mesh.stop()
      throw error
    }
    await mesh.stop()
  }
}
