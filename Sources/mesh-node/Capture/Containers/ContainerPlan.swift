import Admin
import Capture
import Networking
import SnapshotModel

/// What `attach --container` is to do, with the defaults that the engine's containers give.
struct ContainerPlan {
  let selector: ContainerSelector
  let engine: ContainerEngine
  let client: AdminClient
  let request: WorkloadRequest
  /// With `--fail-closed`.
  let guardRules: ContainerGuard?
  /// Of `attach`, without those that name the containers.
  let arguments: [String]

  /// - Parameter containers: those that exist; none where the arguments are complete.
  init(_ selector: ContainerSelector, _ given: Arguments, engine: ContainerEngine, containers: [EngineContainer]) throws {
    if case .label = selector, given.value("name") != nil {
      throw UsageError("--name is for one workload; those of --container-label are named after their containers")
    }
    let ports = containers.first?.ports ?? []
    let options = try AttachOptions(given, defaults: ["--service=\(selector.serviceName)"] + ports.map { "--port=\($0)" })
    for container in containers {
      if let obstacle = Self.obstacle(container) { throw CommandFailure(obstacle) }
      for port in options.request.ports where !container.ports.contains(port) {
        guard let inner = container.published[port] else { continue }
        throw UsageError(
          "\(port) is the host's port; \(container.name) listens on \(inner): --port \(inner) --service-port \(port)")
      }
    }
    let capture = try CaptureOptions(given)
    let captured = capture.exclusions.capturedPorts(
      of: options.request.ports, listeningAt: try options.request.address.map(Command.applicationAddress) ?? .any)
    self.selector = selector
    self.engine = engine
    client = try AdminClient(given)
    request = options.request
    arguments = options.run
    guardRules = capture.failsClosed ? ContainerGuard(selector, ports: captured, exclusions: capture.exclusions) : nil
  }

  static func obstacle(_ container: EngineContainer) -> String? {
    guard let process = container.process, container.network?.isOwn == true else { return nil }
    return "\(container.name) shares the host's network; capture its control group, which /proc/\(process)/cgroup names: "
      + "mesh-node run --capture host --cgroup PATH"
  }

  func workloadName(of container: EngineContainer) -> String {
    if case .label = selector { ServiceName.made(of: container.name) } else { request.workloadName }
  }

  /// Of `attach --pid`.
  func arguments(for container: EngineContainer) -> [String] {
    let published = container.published.filter { request.ports.contains($0.value) }
    return arguments.filter { $0 != "--fail-closed" } + ["--name=\(workloadName(of: container))"]
      + published.map { "--label=\(PublishedPorts.label(ofHostPort: $0.key))=\($0.value)" }
  }
}

extension ContainerSelector {
  static let options: [CommandOption] = [
    .value("container", "NAME", "the container of podman or Docker with this name"),
    .value("container-label", "KEY=VALUE", "all containers with this label"),
  ]

  static func all(in arguments: Arguments) throws -> [ContainerSelector] {
    do {
      return try arguments.allValues("container").map { try ContainerSelector(name: $0) }
        + arguments.allValues("container-label").map { try ContainerSelector(label: $0) }
    } catch { throw UsageError("\(error)") }
  }
}
