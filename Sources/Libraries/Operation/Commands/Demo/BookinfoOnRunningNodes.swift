import AdminProtocol
import BookinfoConfiguration
import Cluster
import Glibc
import MeshObjects
import NodeSetup
import Primitives

/// `demo --bookinfo`: all of Bookinfo on each node that runs on this host. The cluster may be in real use, so no object is replaced,
/// and no service or port of somebody else is shared.
struct BookinfoOnRunningNodes {
  private let file: ClusterFile
  private let nodes: [ClusterFile.Node]
  private let options: DemoOptions

  /// Nodes that have just been started need a few seconds to elect a leader.
  private static let readyTimeout: Duration = .seconds(60)
  private static let portAdvice: String = "serve Bookinfo on another port: mesh-node demo --bookinfo --port PORT"

  init(_ arguments: Arguments, _ options: DemoOptions) throws {
    let file = try ClusterFile.load(arguments)
    let chosen = try file.chosenNode(arguments)
    let running = (arguments.namedNode == nil ? file.nodes : [chosen]).filter { AdminClient(of: $0, in: file).isListening }
    let client = AdminClient(of: running.first ?? chosen, in: file)
    guard !client.isForbidden else {
      throw CommandFailure("\(HostUser.current) may not administer node \(client.node); run: sudo mesh-node demo --bookinfo")
    }
    guard !running.isEmpty else {
      throw CommandFailure(
        """
        \(arguments.namedNode.map { "node \($0) does not run" } ?? "no node of \(file.path) runs") on this host
        Start it with mesh-node start, or run mesh-node demo without --bookinfo, which starts three nodes itself.
        """)
    }
    self.file = file
    nodes = running
    self.options = options
  }

  func run() throws -> ExitStatus {
    let client = AdminClient(of: nodes[0], in: file)
    guard try awaitReadiness(of: client) else { return .done }
    let workloads = try client.call(AdminAPI.workloads).filter {
      $0.namespace == "default" && DemoPlan.services.contains($0.service ?? "")
    }
    try refuseSharedServices(workloads)
    let folder = configurationFolder()
    let objects = try Self.objects(in: folder)
    let gateway = try DemoGateway(asking: client)
    let port = options.port ?? gateway.port ?? DemoGateway.port(among: objects) ?? DemoGateway.standardPort
    if let present = gateway.port, present != port,
      let other = workloads.first(where: { ["healthy", "starting"].contains($0.health) })
    {
      throw CommandFailure("Bookinfo runs on node \(other.node) with port \(present); leave out --port, or end it there first")
    }
    if gateway.port != port, let other = gateway.others[port] {
      throw CommandFailure("the Gateway \(other) has port \(port); \(Self.portAdvice)")
    }
    let cleanUp = try BookinfoCleanUp(objects, asking: client)
    try configure(objects, gateway, on: port, client)

    let logs = try TemporaryDirectory(for: "bookinfo")
    let plan = DemoPlan(onRunning: nodes, of: file, configuration: folder, gatewayPort: port, isFree: DemoPreflight.isFree)
    let demo = try DemoCluster(plan: plan, options: options, logDirectory: logs.path, user: applicationUser)
    let status = try DemoSession(demo, options).run()
    logs.remove()
    for line in cleanUp.advice(folder: folder) { Terminal.line(line) }
    return status
  }

  /// Waits for the node to be ready. Returns false if the user interrupts.
  private func awaitReadiness(of client: AdminClient) throws -> Bool {
    let deadline = ContinuousClock.now + Self.readyTimeout
    var hasSaidSo = false
    while case let status = try client.call(AdminAPI.status), status.consensus.leader == nil || status.trustBundleVersion == 0 {
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("node \(client.node) is not ready: \(status.notes.joined(separator: "; ")); see: mesh-node check")
      }
      if !hasSaidSo { Terminal.line("waiting until the cluster of node \(client.node) has a leader …") }
      hasSaidSo = true
      Signals.wait(on: [], timeout: .milliseconds(200))
      if Signals.pending().contains(where: DemoSession.isEnd) { return false }
    }
    return true
  }

  private func refuseSharedServices(_ workloads: [WorkloadInfo]) throws {
    for workload in workloads {
      let service = workload.service ?? ""
      guard workload.serviceAccount == DemoPlan.serviceAccount(of: service) else {
        throw CommandFailure(
          "the namespace default has a service \(service) of its own (\(workload.name) on \(workload.node)), and Bookinfo would "
            + "receive a share of its requests; run the demo on another cluster")
      }
      if workload.health == "healthy", nodes.contains(where: { $0.name.string == workload.node }) {
        throw CommandFailure("Bookinfo runs on node \(workload.node) already; see: mesh-node workload list")
      }
    }
  }

  /// Creates the missing objects. Undoes that if the gateway cannot open the port, which would make it unready for all hosts.
  private func configure(_ objects: [MeshObject], _ gateway: DemoGateway, on port: UInt16, _ client: AdminClient) throws {
    let stored = Set(try client.objects("namespace=default&form=row").map { [$0.objectKind?.rawValue, $0.name] })
    let missing = objects.filter { !stored.contains([$0.key.kind.rawValue, $0.key.name]) }
    let sources = missing.map { DemoGateway.source(of: $0, port: port) }
    let created = sources.isEmpty ? nil : try client.apply(sources)
    // Unless the report of the new objects lists unopened ports, move an existing Gateway to the port, and look at that report.
    let unopenedPorts = try created?.unopened ?? gateway.move(to: port)?.unopened
    guard let closed = unopenedPorts?.first else {
      if let created {
        Terminal.line("created \(missing.count) objects in the namespace default: revision \(created.revision)")
      }
      return
    }
    if let former = gateway.port { try DemoGateway(asking: client).move(to: former) }
    if created != nil {
      let request = DeleteRequest(
        objects: [], sources: sources, namespace: "default", ignoreNotFound: true, wait: true, timeoutMilliseconds: 10_000)
      _ = try client.call(AdminAPI.delete, request, timeout: .seconds(15))
    }
    throw CommandFailure("node \(closed.node) cannot open \(closed.address): \(closed.reason); \(Self.portAdvice)")
  }

  /// The folder with Bookinfo's configuration: the cluster file's, or else a new one here; nil if none can be written.
  private func configurationFolder() -> String? {
    if let own = DemoFiles.folder(of: file), fileExists("\(own)/examples/reviews-90-10.yaml") { return own }
    return (try? DemoFiles.writeConfiguration(in: ".")).map { _ in DemoFiles.folder }
  }

  private static func objects(in folder: String?) throws -> [MeshObject] {
    let builtIn = BookinfoConfiguration.files.filter { !$0.path.contains("/") }.map {
      ConfigSource(name: $0.path, bytes: $0.bytes)
    }
    return try DemoPlan.objects(in: folder.map { try ConfigSources.read([$0]) } ?? builtIn)
  }

  /// Applications run as root could read the node's keys, so they run as `nobody` if that user may execute the program.
  private var applicationUser: String? {
    let programAndItsFolders = sequence(first: options.programs.bookinfo[...]) { path in
      path.lastIndex(of: "/").map { path[..<$0] }
    }
    let isOpenToAll = programAndItsFolders.allSatisfy { path in
      if path.isEmpty { return true }
      var status = stat()
      return stat(String(path), &status) == 0 && status.st_mode & S_IXOTH != 0
    }
    return geteuid() == 0 && isOpenToAll && (try? HostUser("nobody")) != nil ? "nobody" : nil
  }
}
