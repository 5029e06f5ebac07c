import AdminProtocol
import Capture
import Networking
import Primitives

/// The options of `attach --compose`.
struct ProjectOptions {
  /// The options valid for a whole Compose project. Per-service settings are given as labels instead.
  private static let allowed: Set<String> = ["namespace", "port", "label", "exclude", "exclude-inbound", "fail-closed"]

  let namespace: String
  private(set) var project = ComposeProject(portsMax: WorkloadRequest.portsMax)
  /// The options that apply to every container.
  let shared: [String]

  /// - Parameter containers: the ports that they listen on count as declared, which gives them names and protocols.
  init(_ given: Arguments, namespace defaultNamespace: String, containers: [EngineContainer]) throws {
    if let other = AttachOptions.all.map(\.name).first(where: {
      !Self.allowed.contains($0) && (given.flag($0) || given.value($0) != nil)
    }) {
      throw UsageError("--\(other) is for one service; attach that with --container-label, and name it here with --except")
    }
    guard given.value("only-project") == nil else {
      throw UsageError("--only-project is for --container and --container-label")
    }
    var common = given
    common.values["port"] = nil
    let options = try AttachOptions(common, defaults: ["--service=project", "--namespace=\(defaultNamespace)"])
    namespace = options.request.namespace
    shared = options.run.filter { $0 != "--service=project" }
    project.except = Set(given.allValues("except"))
    for text in given.allValues("port") {
      let parts = text.split(separator: "=")
      guard parts.count == 2, let port = UInt16(parts[1]), port > 0 else {
        throw UsageError("with --compose, --port is SERVICE=PORT, like api=9000, not '\(text)'")
      }
      project.furtherPorts[String(parts[0]), default: []].insert(port)
    }
    let services = Set(containers.map(ComposeProject.service))
    if !services.isEmpty, let unknown = project.except.union(project.furtherPorts.keys).subtracting(services).min() {
      throw UsageError("the project has no service '\(unknown)'; it has \(services.sorted().joined(separator: ", "))")
    }
    for container in containers where container.labels[ComposeLabel.ports] != nil {
      let service = ComposeProject.service(of: container)
      guard project.furtherPorts[service] != nil else { continue }
      throw UsageError(
        "the label \(ComposeLabel.ports) of \(service) lists all its ports; add the port there instead of --port")
    }
    for container in containers where project.reasonToSkip(container) == nil {
      // The `--fail-closed` rules must know all ports before the container engine starts.
      let declared = Set(container.ports.prefix(project.portsMax))
      let ports =
        given.flag("fail-closed") ? container.openPorts.union(declared) : container.openPorts.subtracting(container.ports)
      if !ports.isEmpty { project.furtherPorts[ComposeProject.service(of: container), default: []].formUnion(ports) }
    }
  }

  /// The remaining options, as they are passed to `ContainerFollower`.
  var own: [String] {
    let ports = project.furtherPorts.sorted { $0.key < $1.key }.flatMap { service, ports in
      ports.sorted().map { "--port=\(service)=\($0)" }
    }
    return project.except.sorted().map { "--except=\($0)" } + ports
  }
}

extension EngineContainer {
  /// The ports on which other containers can reach this container.
  var listeningPorts: Set<UInt16> {
    let listeners = (try? network?.inside { ListenerTable().entries() }) ?? []
    return Set(listeners.filter { !$0.address.isLoopback }.map(\.port))
  }

  /// The listening ports, except those that look ephemeral.
  var openPorts: Set<UInt16> {
    let grpcPort: UInt16 = 50_051
    return listeningPorts.filter { !EphemeralPorts.ofContainers.contains($0) || $0 == grpcPort }
  }
}
