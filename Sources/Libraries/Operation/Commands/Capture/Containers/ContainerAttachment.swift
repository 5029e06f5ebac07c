import AdminProtocol
import Capture
import Glibc
import Networking
import Primitives

/// Installs and removes the systemd unit that watches containers and attaches them to the mesh.
extension AttachedContainers {
  /// The engine that has the containers, or else the only one of this host. podman's socket is started only where it is needed.
  func findEngine(socketPath: String?) throws -> (engine: ContainerEngine, containers: [EngineContainer]) {
    if let socketPath {
      guard socketPath.hasPrefix("/") else { throw UsageError("--engine-socket is an absolute path, not '\(socketPath)'") }
      let engine = ContainerEngine(socketPath: socketPath)
      return (engine, try engine.containers(selector))
    }
    var found: [(engine: ContainerEngine, containers: [EngineContainer])] = []
    var failure: (any Error)?
    for engine in [ContainerEngine.docker, .podman] {
      let hasFoundContainers: Bool = found.first?.containers.isEmpty == false
      if hasFoundContainers, !engine.hasSocket { continue }
      if let unit = engine.socketUnit, Systemctl.isRunning, try Systemctl.property("LoadState", of: unit) == "loaded" {
        try Systemctl.run("start", unit)
      }
      guard engine.hasSocket else { continue }
      do { found.append((engine, try engine.containers(selector))) } catch { failure = error }
    }
    let withContainers = found.filter { !$0.containers.isEmpty }
    if withContainers.count == 1 { return withContainers[0] }
    if let failure { throw failure }
    if found.count == 1 { return found[0] }
    // A project that is not up yet is most likely Docker's.
    if case .project = selector, withContainers.isEmpty, let docker = found.first { return docker }
    let sockets = "\(ContainerEngine.docker.socketPath) and \(ContainerEngine.podman.socketPath)"
    throw CommandFailure("\(found.isEmpty ? "neither" : "each") of \(sockets) has an engine; name one: --engine-socket PATH")
  }

  /// Attaches the containers to the mesh, and returns the lines to print.
  func attach(_ plan: ContainerPlan, _ given: Arguments, containers all: [EngineContainer]) async throws -> [String] {
    guard Systemctl.isRunning else {
      throw CommandFailure("systemd does not run here; keep this command running with --foreground")
    }
    let containers = all.filter(plan.selects)
    let arePortsKnown: Bool = !containers.isEmpty || plan.arguments.contains { $0.hasPrefix("--port=") }
    if plan.failsClosed, !arePortsKnown {
      throw UsageError("there is no such container yet; say which ports --fail-closed should protect: --port PORT")
    }
    try refuseSecondAttachment(of: containers, among: plan.engine)
    try requireFreeNames(plan, given, all, among: plan.client.nameHolders)
    try Systemctl.requirePackaged(unit)
    let running = containers.oneForEachNetwork
    let comparison = try ContainerComparison(before: running, plan)
    let arguments = ["--engine-socket=\(plan.engine.socketPath)"] + plan.arguments
    for (path, text) in files(arguments: arguments, socketUnit: plan.engine.socketUnit) { try UnitFile.write(text, to: path) }
    try Systemctl.run("enable", unit)
    try Systemctl.run("restart", unit)
    try await comparison.requireSame(unit: unit)
    let absence = containers.isEmpty ? "there is none yet" : "none runs"
    let state =
      running.isEmpty
      ? "\(absence); capture begins when one starts"
      : "captured: \(running.map(\.name).sorted().joined(separator: ", "))"
    var warnings = running.filter { $0.isGuestInNetwork && !NomadTask.isOfNomad($0.labels) }.map {
      "\($0.name) shares the network of others, whose ports are open while it is stopped; mesh-node adopt names the owner to attach instead"
    }
    if case .project(let project) = plan.workloads {
      // Forget the excepted services, whose mesh names would shadow the container engine's DNS names.
      for name in project.except.sorted().map(ServiceName.made) {
        if let warning = await plan.client.forgetDetached(name, in: plan.namespace) { warnings.append(warning) }
      }
    }
    if !plan.isOfProject { warnings += running.compactMap { Self.warningOfUDP($0, plan) } }
    return describe(plan, all) + [state] + Self.notesOnPrivatePorts(plan, given, containers) + warnings + comparison.notes
  }

  private static func notesOnPrivatePorts(_ plan: ContainerPlan, _ given: Arguments, _ containers: [EngineContainer])
    -> [String]
  {
    guard (try? given.labels())?[PrivatePortLabel.unpublishedKey] != nil else { return [] }
    let found: [String] = containers.flatMap { container -> [String] in
      let unpublished: [ClosedRange<UInt16>] = plan.unpublishedPorts(of: container)
      let ports: Set<UInt16> = container.listeningPorts.union((try? plan.request(for: container).ports) ?? [])
      return ports.filter { port in unpublished.contains { $0.contains(port) } }.map { "\(plan.service(of: container)):\($0)" }
    }
    let rule: String = "unpublished ports stay closed to other hosts and networks until an ALLOW policy applies"
    let target: String = if case .alike(let request) = plan.workloads { request.service } else { "SERVICE" }
    return [
      found.isEmpty ? rule : "\(rule): \(Set(found).sorted().listed(atMost: 12))",
      WorkloadRequest.adviceOnPrivatePorts(of: target, in: plan.namespace),
    ]
  }

  private static func warningOfUDP(_ container: EngineContainer, _ plan: ContainerPlan) -> String? {
    let sockets = ProcessSockets.tables("udp", of: "\(container.process ?? 0)").filter { $0.local.ip?.isLoopback == false }
    let ports = Set(sockets.filter { $0.state == .unconnected }.compactMap(\.local.port)).filter {
      !EphemeralPorts.ofContainers.contains($0)
    }.sorted()
    guard !ports.isEmpty, let request = try? plan.request(for: container), !request.ports.isEmpty else { return nil }
    return "UDP port \(ports.map { "\($0)" }.joined(separator: ", ")) is not reached by the name \(request.service) any more; "
      + "call \(container.name == request.service ? "its address" : container.name), or leave it outside the mesh"
  }

  private func describe(_ plan: ContainerPlan, _ containers: [EngineContainer]) -> [String] {
    func words(_ request: WorkloadRequest) -> String {
      let ports = request.ports.map { "\($0)" }.joined(separator: ", ")
      return "\(request.namespace)/\(request.service), \(ports.isEmpty ? "without a port" : "port \(ports)")"
    }
    switch plan.workloads {
    case .alike(let request): return ["\(selector) is attached as \(words(request)), by \(unit)"]
    case .project(let project):
      let services = containers.compactMap { container in
        project.reasonToSkip(container).map { "\(ComposeProject.service(of: container)) is not attached: it \($0)" }
          ?? (try? plan.request(for: container)).map(words)
      }
      let hasRuntime =
        plan.engine.isPodman ? PodmanHook.isInstalled : (try? plan.engine.defaultRuntime()) == DockerDaemonFile.runtime
      return ["\(selector) is attached by \(unit)"] + Set(services).sorted().map { "  \(Terminal.clean($0))" }
        + (hasRuntime
          ? [] : ["to capture new containers before their first call: mesh-node workload container-runtime install"])
    }
  }

  private func refuseSecondAttachment(of containers: [EngineContainer], among engine: ContainerEngine) throws {
    for other in Self.all where other != self {
      guard let plan = try? ContainerPlan(other), plan.engine.isPodman == engine.isPodman else { continue }
      let networks = Set(((try? engine.containers(other.selector)) ?? []).filter(plan.selects).compactMap(\.network))
      guard let taken = containers.first(where: { plan.selects($0) || $0.network.map(networks.contains) == true }) else {
        continue
      }
      throw CommandFailure("\(taken.name) is attached already; detach it first: mesh-node detach \(other.selector.option)")
    }
  }

  /// Refuses the names that were taken from the containers if other services have them. `--join` is a project's `--service`.
  func requireFreeNames(
    _ plan: ContainerPlan, _ given: Arguments, _ containers: [EngineContainer], among holders: () throws -> [NameHolder]
  ) throws {
    if case .alike(let request) = plan.workloads {
      return try request.requireFreeName(given, stored: optionsFile, among: holders)
    }
    let isOwn: Bool = Self.all.contains(self) && (try? ContainerPlan(self))?.namespace == plan.namespace
    let names = Set(containers.filter(plan.selects).map(plan.service))
    guard !given.flag("join"), !isOwn, let rivals = try holders().rivals(ofProjectWith: names, in: plan.namespace) else {
      return
    }
    throw CommandFailure(
      "nothing was attached: the namespace \(plan.namespace) has \(rivals) already\n"
        + "to share these services and their identities, add --join; to keep the project apart, add --namespace NAME")
  }

  /// The services of the project's containers, and the services in its namespace that have no workload left.
  func servicesOfProject(_ client: AdminClient?) -> [(namespace: String, name: String)] {
    guard case .project = selector, let plan = try? ContainerPlan(self) else { return [] }
    let containers = plan.engine.isStopped ? [] : ((try? plan.engine.containers(selector)) ?? []).filter(plan.selects)
    let ended = ((try? client?.call(AdminAPI.workloads)) ?? []).filter {
      $0.namespace == plan.namespace && $0.health == "leaving"
    }
    // Ask in this order, or a workload that ends between the two calls would be in neither list.
    let absent = ((try? client?.call(AdminAPI.absentServices)) ?? []).filter { $0.namespace == plan.namespace }.map(\.name)
    // With --namespace, services without workloads may belong to something else, so they are left out.
    let names =
      containers.compactMap { try? plan.request(for: $0).service }
      + (plan.namespace == selector.serviceName ? absent + ended.compactMap(\.service) : [])
    return Set(names).sorted().map { (plan.namespace, $0) }
  }

  func requireAttached() throws {
    if Self.all.contains(self) { return }
    // `attach --foreground` leaves only its guard behind, which counts as an attachment.
    let hadGate: Bool = ContainerGuard(selector).lift()
    if hadGate || access(restrictionsPath, F_OK) == 0 { return }
    let attached = Self.all.map(\.selector.option).joined(separator: ", ")
    throw CommandFailure("\(selector) is not attached; \(attached.isEmpty ? "no container is" : "these are: \(attached)")")
  }

  /// The containers keep running, outside the mesh.
  func detach() throws {
    if Systemctl.isRunning { _ = try? Systemctl.run("stop", unit) }
    _ = try? Systemctl.run("disable", unit)
    ContainerGuard(selector).lift()
    // Its directory stays, since the units of other attachments have it mounted.
    unlink(restrictionsPath)
    for path in [dropInPath, optionsFile.path] { try UnitFile.remove(path) }
    if Systemctl.isRunning { try Systemctl.run("daemon-reload") }
  }
}
