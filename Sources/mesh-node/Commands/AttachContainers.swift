import Admin
import Capture
import Glibc
import Networking

/// The forms of `attach` that capture a network of its own.
extension Command {
  static func attachContainers(_ attached: AttachedContainers, _ arguments: Arguments) async throws -> ExitStatus {
    let socketPath = arguments.value("engine-socket")
    let isForeground = arguments.flag("foreground")
    // At boot the guard has to stand before the engine runs.
    let known = isForeground ? socketPath.map { (ContainerEngine(socketPath: $0), [EngineContainer]()) } : nil
    let (engine, containers) = try known ?? attached.findEngine(socketPath: socketPath)
    let plan = try ContainerPlan(attached.selector, arguments, engine: engine, containers: containers)
    if isForeground { return try ContainerFollower(plan).run() }
    return try await report(attached.attach(plan, containers: containers, joins: arguments.flag("join")), arguments)
  }

  static func attachProcess(_ arguments: Arguments) throws -> ExitStatus {
    let options = try CaptureOptions(arguments)
    guard !options.failsClosed, !arguments.flag("now") else {
      throw UsageError("--fail-closed and --now are not for --pid, whose rules last as long as this command")
    }
    let client = try AdminClient(arguments)
    var request = try WorkloadRequest(arguments)
    let process = pid_t(try arguments.number("pid", in: 1...UInt64(pid_t.max)) ?? 0)
    guard request.ports.isEmpty || NetworkNamespace(ofProcess: process)?.isRootless != true else {
      throw CommandFailure("the container of process \(process) \(Container.rootless)")
    }
    let follower = try FollowerLink()
    let container = try Container(joining: process)
    request.container = container.request(isOfProject: follower?.order.isOfProject == true)
    let address = try request.address.map(applicationAddress) ?? container.address
    request.address = "\(address)"
    let ports = options.exclusions.capturedPorts(of: request.ports, listeningAt: address)
    let discovers = follower?.order.discoversPorts == true
    let network = try ApplicationNetwork(
      ofContainerAt: address, ports: ports, mayGetPorts: discovers, options.exclusions, for: client)
    if discovers { follower?.discovery = PortDiscovery(of: process, network, options.exclusions) }
    defer { for routes in Routes.allCases { try? routes.remove() } }
    let status = try WorkloadSupervisor(
      client: client, request: request, command: [], user: nil, stopTimeout: .zero, workloadSocket: "", network: network,
      container: container, follower: follower
    ).run()
    guard container.hasEnded else { return status }
    network.stopListening()
    // Until the node has dropped the workload, its connects need the rules and routes to be refused instead of hanging.
    withExtendedLifetime(network) { pause(.milliseconds(500)) }
    return status
  }
}
