import Cluster
import Glibc
import Membership
import MeshActors
import Networking
import Primitives
import TestSupport
import Testing

@testable import NodeSetup
@testable import Nodes

/// Nodes inside the test's own process: where a test needs what a process cannot be given, or has to look between two steps.
final class HostedCluster {
  let directory: String
  private let file: ClusterFile
  private(set) var nodes: [NodeRuntime] = []

  init(nodes count: Int, haveGateways: Bool = false) throws {
    ProcessSettings.ignoreBrokenPipe()
    directory = try makeTemporaryDirectory()
    let network = "127.\(Int.random(in: 1...254)).\(Int.random(in: 0...254))"
    let list = (1...count).map {
      #"{ "name": "n\#($0)", "address": "\#(network).\#($0)", "gateway": \#(haveGateways) }"#
    }.joined(separator: ", ")
    let path = "\(directory)/cluster.json"
    try write(#"{ "cluster": "hosted", "nodes": [\#(list)] }"#, to: path)
    file = try ClusterFile(readingFile: path)
    try JoinSecret.create(at: file.joinSecretPath)
  }

  /// Starts a node whose wall clock is `ahead` of the host's.
  func start(_ name: String, ahead: Duration = .zero) async throws -> NodeRuntime {
    let node = try #require(file.nodes.first { $0.name.string == name })
    let log = try NodeLog(node: name, path: "\(directory)/\(name).log")
    let milliseconds = Int64(ahead.inMilliseconds)
    let host = WallClock.system
    let runtime = try await NodeRuntime(
      file: file, node: node, options: StartOptions(workers: 1, drain: .zero, logFile: nil), log: log,
      clock: WallClock { UInt64(Int64(host.milliseconds()) + milliseconds) })
    nodes.append(runtime)
    try await runtime.start()
    return runtime
  }

  func address(_ name: String) throws -> String { try #require(file.nodes.first { $0.name.string == name }).address }

  func log(_ name: String) -> String { text(of: "\(directory)/\(name).log") }

  /// An application on a node's address that takes connections and never answers.
  func silentApplication(on node: NodeRuntime, port: UInt16) throws -> TakenPort {
    try TakenPort(node.node.address, port)
  }

  /// Registers an application that listens, and waits until it is healthy; its outbound port.
  func register(_ service: String, on node: NodeRuntime, port: UInt16) async throws -> UInt16 {
    let label = try DNSLabel(service)
    let registration = WorkloadRegistration(
      name: label, namespace: try DNSLabel("default"), service: label, serviceAccount: label, labels: [],
      address: node.node.address,
      port: WorkloadRegistryEntry.Port(name: "http", servicePort: port, port: port, appProtocol: "http"),
      weight: 1, healthCheck: HealthCheck(), outboundPort: nil)
    let (events, sink) = AsyncStream.makeStream(of: WorkloadEvent.self)
    _ = try await node.workloads.register(registration) { sink.yield($0) }
    var outbound: UInt16?
    for await event in events {
      if case .registered(_, let port) = event { outbound = port }
      if event == .healthy { break }
    }
    return try #require(outbound)
  }

  /// Leaves out a node that a test has stopped.
  func forget(_ node: NodeRuntime) { nodes.removeAll { $0 === node } }

  func stop(drain: Duration = .zero) async {
    for node in nodes { await node.stop(drain: drain) }
    nodes = []
  }

  deinit {
    let shell = try? RunningProcess(["/bin/rm", "-rf", directory], log: "/dev/null")
    _ = try? shell?.ended()
  }
}

/// A port that another program has.
final class TakenPort {
  private var listener: Listener?

  init(_ address: String, _ port: UInt16) throws { listener = try Listener(on: SocketAddress(parsing: "\(address):\(port)")) }

  func release() { listener = nil }
}
