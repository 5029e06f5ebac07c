import AdminProtocol
import Capture
import Glibc

/// The forms of `attach` that capture a separate network namespace.
extension Command {
  static func attachContainers(_ attached: AttachedContainers, _ arguments: Arguments) async throws -> ExitStatus {
    let arguments = try withAccount(arguments, for: attached)
    let socketPath = arguments.value("engine-socket")
    let isForeground = arguments.flag("foreground")
    // At boot, the fail-closed rules must be in place before the container engine runs.
    let known = isForeground ? socketPath.map { (ContainerEngine(socketPath: $0), [EngineContainer]()) } : nil
    let (engine, containers) = try known ?? attached.findEngine(socketPath: socketPath)
    // The unit of a stored attachment runs this command too, and must not change which of its ports are private.
    let isStored: Bool = AttachedContainers.all.contains(attached)
    let given = isStored ? arguments.keepingPrivatePorts(of: attached.optionsFile) : arguments.keepingUnpublishedPortsPrivate
    let plan = try ContainerPlan(attached.selector, given, engine: engine, containers: containers)
    if isForeground {
      // This form stores nothing and may start before the node, so a name of this host or a stopped one may be its own.
      let holders: [NameHolder] =
        isStored ? [] : ((try? plan.client.nameHolders()) ?? []).filter { ![nil, plan.client.node].contains($0.node) }
      try attached.requireFreeNames(plan, given, containers) { holders }
      return try ContainerFollower(plan).run()
    }
    return try await report(attached.attach(plan, given, containers: containers), arguments)
  }

  /// The services of a Compose project always have their own accounts. A follower cannot wait for the node, because its rules
  /// must stand first, so it then leaves the choice to each `attach --pid`.
  private static func withAccount(_ arguments: Arguments, for attached: AttachedContainers) throws -> Arguments {
    if case .project = attached.selector { return arguments }
    if arguments.flag("foreground"), try AttachedContainers.all.contains(attached) || !AdminClient(arguments).isListening {
      return arguments
    }
    return try arguments.withAccount(defaultService: attached.selector.serviceName, earlier: attached.optionsFile)
  }

  static func attachProcess(_ arguments: Arguments) throws -> ExitStatus {
    let options = try CaptureOptions(arguments)
    guard !options.failsClosed, !arguments.flag("now") else {
      throw UsageError("--fail-closed and --now are not for --pid, whose rules last as long as this command")
    }
    let client = try AdminClient(arguments)
    let process = pid_t(try arguments.number("pid", in: 1...UInt64(pid_t.max)) ?? 0)
    // A follower has put the labels of its attachment among the arguments. Without one, nobody says which ports are published.
    let isByHand: Bool = currentEnvironment()[FollowerSocket.variable] == nil
    let keepsPrivate: Bool = isByHand && !PortProbe.bypassesHost(NetworkNamespace(ofProcess: process))
    let request = try WorkloadRequest(keepsPrivate ? arguments.keepingUnpublishedPortsPrivate : arguments)
    let container = try CapturedContainer(of: process, request, options.exclusions, for: client)
    defer { container.network.removeRoutes() }
    if keepsPrivate, !request.ports.isEmpty {
      Terminal.errorLine("its ports are private until an ALLOW policy applies; \(request.adviceOnPrivatePorts)")
    }
    let supervisor = WorkloadSupervisor(
      client: client, request: container.request, command: [], user: nil, stopTimeout: .zero, workloadSocket: "",
      network: container.network, container: container)
    if AttachedContainers.leavesAccount(of: container.request.service, in: container.request.namespace) {
      supervisor.keepAccount()
    }
    return try supervisor.run()
  }
}
