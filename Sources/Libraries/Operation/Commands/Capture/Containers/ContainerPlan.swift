import AdminProtocol
import Capture
import Networking
import Primitives
import SnapshotModel

/// The plan for attaching containers to the mesh, with defaults derived from the engine's containers.
struct ContainerPlan {
  enum Workloads {
    /// Every selected container is registered from this one request, built from the command-line options.
    case alike(WorkloadRequest)
    case project(ComposeProject)
  }

  let selector: ContainerSelector
  let engine: ContainerEngine
  var node: AttachedNode
  let workloads: Workloads
  let namespace: String
  let failsClosed: Bool
  let exclusions: Exclusions
  /// The captured ports that the options name.
  let declaredPorts: [UInt16]
  /// The arguments of `attach`, except those that select the containers.
  let arguments: [String]
  /// The arguments that are passed on to each `attach --pid`.
  private let shared: [String]
  private let onlyProject: String?
  private let ignoresEngineHealth: Bool
  private let guardsAllPorts: Bool = GuardedPorts.inEnvironment != .declared

  /// - Parameter containers: the existing containers, from which defaults are derived. It may be empty if `given` is complete.
  init(_ selector: ContainerSelector, _ given: Arguments, engine: ContainerEngine, containers: [EngineContainer]) throws {
    self.selector = selector
    self.engine = engine
    node = try AttachedNode(given)
    let flags = given.flag("ignore-health") ? ["--ignore-health"] : []
    ignoresEngineHealth =
      !flags.isEmpty || ["health-path", "health-grpc", "health-exec", "health-port"].contains { given.value($0) != nil }
    onlyProject = try Self.onlyProject(of: selector, given, containers)
    let capture = try CaptureOptions(given)
    let (ports, address): ([UInt16], String?)
    if case .project = selector {
      let options = try ProjectOptions(given, namespace: selector.serviceName, containers: containers)
      workloads = .project(options.project)
      namespace = options.namespace
      shared = options.shared
      arguments = options.shared + options.own + flags
      ports = options.project.furtherPorts.values.flatMap(\.self)
      address = nil
    } else {
      let options = try Self.options(of: selector, given, containers)
      workloads = .alike(options.request)
      namespace = options.request.namespace
      shared = options.run
      arguments = options.run + flags + (onlyProject.map { ["--only-project=\($0)"] } ?? [])
      ports = options.request.ports
      address = options.request.address
    }
    declaredPorts = capture.exclusions.capturedPorts(
      of: ports, listeningAt: try address.map(Command.applicationAddress) ?? .any)
    exclusions = capture.exclusions
    failsClosed = capture.failsClosed
    for container in containers.filter(selects) {
      if let obstacle = obstacle(container) { throw CommandFailure(obstacle) }
    }
  }

  /// Reconstructs the plan of an existing attachment.
  init(_ attached: AttachedContainers) throws {
    let given = try Arguments(attached.arguments, for: .attach)
    let engine = given.value("engine-socket").map(ContainerEngine.init(socketPath:)) ?? .docker
    try self.init(attached.selector, given, engine: engine, containers: [])
  }

  private static func options(of selector: ContainerSelector, _ given: Arguments, _ containers: [EngineContainer]) throws
    -> AttachOptions
  {
    if case .labels = selector, given.value("name") != nil {
      throw UsageError("--name is for one workload; those of --container-label are named after their containers")
    }
    guard given.value("except") == nil, !given.flag("join") else { throw UsageError("--except and --join are for --compose") }
    let ports = containers.first?.ports ?? []
    let options = try AttachOptions(given, defaults: ["--service=\(selector.serviceName)"] + ports.map { "--port=\($0)" })
    for container in containers {
      for port in options.request.ports where !container.ports.contains(port) {
        guard let inner = container.published[port] else { continue }
        throw UsageError(
          "\(port) is the host's port; \(container.name) listens on \(inner): --port \(inner) --service-port \(port)")
      }
    }
    return options
  }

  /// Pins the Compose project, so that a later project with a same-named service does not get this one's identities.
  private static func onlyProject(of selector: ContainerSelector, _ given: Arguments, _ containers: [EngineContainer]) throws
    -> String?
  {
    if let project = given.value("only-project") { return project }
    guard selector.spansProjects else { return nil }
    let projects = Set(containers.compactMap(\.project)).sorted()
    guard projects.count <= 1 else {
      throw CommandFailure(
        "the projects \(projects.joined(separator: ", ")) have such containers; attach each: mesh-node attach --compose \(projects[0])"
      )
    }
    return projects.first
  }

  var client: AdminClient { node.client }
  private var nodeAddress: IPAddress { IPAddress(node.address) ?? .any }

  /// The options that name the cluster file and the node.
  var place: [String] { shared.filter { $0.hasPrefix("--config=") || $0.hasPrefix("--node=") } }

  var isOfProject: Bool { if case .project = workloads { true } else { false } }

  func selects(_ container: EngineContainer) -> Bool {
    guard selector.matches(name: container.name, labels: container.labels) else { return false }
    if let onlyProject, container.project != onlyProject { return false }
    return if case .project(let project) = workloads { project.reasonToSkip(container) == nil } else { true }
  }

  static func obstacle(_ container: EngineContainer) -> String? {
    guard let process = container.process, container.network?.isOwn == true else { return nil }
    return "\(container.name) shares the host's network; capture its control group, which /proc/\(process)/cgroup names: "
      + "mesh-node run --capture host --cgroup PATH"
  }

  func obstacle(_ container: EngineContainer) -> String? {
    if let obstacle = Self.obstacle(container) { return obstacle }
    do {
      let request = try request(for: container)
      try Server.code.validate(request, nodeAddress: "127.0.0.1")
      let isRootlessServer: Bool = !request.ports.isEmpty && container.network?.isRootless == true
      return isRootlessServer ? "\(container.name) \(Container.rootless)" : nil
    } catch {
      return "\(container.name): \((error as? AdminFailure)?.message ?? (error as? UsageError)?.message ?? "\(error)")"
    }
  }

  func request(for container: EngineContainer) throws -> WorkloadRequest {
    try WorkloadRequest(Arguments(runArguments(container), for: .run))
  }

  func workloadName(of container: EngineContainer) -> String {
    if case .name = selector, case .alike(let request) = workloads {
      request.workloadName
    } else {
      container.workloadName
    }
  }

  private func runArguments(_ container: EngineContainer) -> [String] {
    runArguments(with: ownArguments(of: container)) + ["--name=\(workloadName(of: container))"]
  }

  private func runArguments(with own: [String]) -> [String] { shared.filter { $0 != "--fail-closed" } + own }

  /// The arguments that are particular to the container's service.
  func ownArguments(of container: EngineContainer) -> [String] {
    if case .project(let project) = workloads { project.arguments(for: container) } else { [] }
  }

  /// The `ownArguments` of `ContainerRestrictions.anyService`.
  var argumentsOfAnyService: [String] { isOfProject ? ["--service=any-service", "--service-account=any-service"] : [] }

  /// The container's service in `ContainerRestrictions`.
  func key(of container: EngineContainer) -> String {
    isOfProject ? ComposeProject.service(of: container) : ContainerRestrictions.anyService
  }

  func validRequest(with own: [String]) throws -> WorkloadRequest {
    // A name does not matter to policies, but the default one may be too long.
    let request = try WorkloadRequest(Arguments(runArguments(with: own) + ["--name=stand-in"], for: .run))
    try Server.code.validate(request, nodeAddress: "127.0.0.1")
    return request
  }

  /// The ports at which the container's `attach --pid` captures calls, unless they are excluded.
  func capturedPorts(of container: EngineContainer) -> PortSet {
    if container.network?.isRootless == true, !failsClosed { return .empty }
    if otherPorts(of: container) != nil { return .all }
    return PortSet(isOfProject ? (try? request(for: container).ports) ?? [] : declaredPorts)
  }

  /// The arguments of `attach --pid` for the container.
  func arguments(for container: EngineContainer) -> [String] {
    let request = try? request(for: container)
    let published = container.published(at: nodeAddress).filter { request?.ports.contains($0.value) == true }
    var labels = published.map { "\(PublishedPorts.label(ofHostPort: $0.key))=\($0.value)" }
    if isOfProject { labels += ComposeProject.aliases(of: container).map { "\(ContainerLabels.key(ofAlias: $0))=" } }
    return runArguments(container) + labels.map { "--label=\($0)" }
  }

  func unpublishedPorts(of container: EngineContainer) -> [ClosedRange<UInt16>] {
    PortProbe.reachablePorts(of: container, nodeAddress: nodeAddress).map(PrivatePortLabel.ranges) ?? []
  }

  /// The name of its service in the mesh.
  func service(of container: EngineContainer) -> String {
    if case .alike(let request) = workloads { request.service } else { ComposeProject.meshService(of: container) }
  }

  /// The reason, if any, why the container gets no calls while another replica is healthy.
  func condition(of container: EngineContainer, wasHealthy: Bool = false) -> EngineContainer.Condition? {
    let condition = container.condition(wasHealthy: wasHealthy)
    return ignoresEngineHealth && condition != .paused ? nil : condition
  }

  func order(for container: EngineContainer, wasHealthy: Bool, isStopping: Bool) -> FollowerSocket.Order {
    let otherPorts = otherPorts(of: container)
    return FollowerSocket.Order(
      isOfProject: isOfProject, discoversPorts: isOfProject && otherPorts == .named,
      notReady: condition(of: container, wasHealthy: wasHealthy).map { "the container engine says that it is \($0.rawValue)" },
      isStopping: isStopping, otherPorts: otherPorts, awaitsSuccessor: otherPorts != .guarded)
  }

  /// How undeclared ports are handled. An attachment stored without `guardsAllPorts` protects them only in a Compose
  /// project, and only if no label lists the ports.
  private func otherPorts(of container: EngineContainer) -> OtherPorts? {
    guard guardsAllPorts || (isOfProject && container.labels[ComposeLabel.ports] == nil) else { return nil }
    let hasName = if case .alike(let request) = workloads { request.port != 0 } else { !ComposeProject.isOneOff(container) }
    return hasName ? .named : .guarded
  }
}

extension ContainerSelector {
  static let options: [CommandOption] = [
    .value("compose", "PROJECT", "all containers of this Compose project"),
    .value("container", "NAME", "the container of podman or Docker with this name"),
    .value("container-label", "KEY=VALUE", "all containers with this label; repeatable"),
  ]

  /// The selectors that the arguments name.
  ///
  /// - Parameter areLabelsOne: is given the selector that requires all the labels at once, and says whether that one is meant.
  ///   If not, each label is a selector of its own.
  static func all(in arguments: Arguments, areLabelsOne: (ContainerSelector) -> Bool = { _ in true }) throws
    -> [ContainerSelector]
  {
    do {
      let labels = arguments.allValues("container-label")
      let single = try labels.map { try ContainerSelector(label: $0) }
      let joint: ContainerSelector? = labels.count > 1 ? try? ContainerSelector(labels: labels) : nil
      let together = joint.flatMap { areLabelsOne($0) ? $0 : nil }
      return try arguments.allValues("compose").map { try ContainerSelector(project: $0) }
        + arguments.allValues("container").map { try ContainerSelector(name: $0) } + (together.map { [$0] } ?? single)
    } catch { throw UsageError("\(error)") }
  }
}
