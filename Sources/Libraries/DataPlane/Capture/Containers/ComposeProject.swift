import Primitives

/// The container labels that describe a container's role in a Compose project.
public enum ComposeLabel {
  public static let project: String = "com.docker.compose.project"
  public static let service: String = "com.docker.compose.service"
  /// `True` for a container of `docker compose run`.
  static let oneOff: String = "com.docker.compose.oneoff"
  static let version: String = "mesh-node.io/version"
  /// A comma-separated list of `--port` values, which replace the ports that the engine reports.
  public static let ports: String = "mesh-node.io/ports"
  /// Host names between commas, for `mesh-node expose`.
  public static let expose: String = "mesh-node.io/expose"
}

/// Makes workloads of a Compose project's containers. The project is a namespace, and each service has its own account.
public struct ComposeProject: Sendable {
  /// The maximum number of ports that a workload can have.
  public let portsMax: Int
  /// Services that stay outside the mesh.
  public var except: Set<String> = []
  /// By service, ports besides those that its containers declare.
  public var furtherPorts: [String: Set<UInt16>] = [:]

  /// The maximum length of an alias, as for any DNS name.
  private static let aliasBytesMax: Int = 253

  public init(portsMax: Int) { self.portsMax = portsMax }

  public static func service(of container: EngineContainer) -> String { container.labels[ComposeLabel.service] ?? "" }

  /// Nil for a container that becomes a workload.
  public func reasonToSkip(_ container: EngineContainer) -> String? {
    if except.contains(Self.service(of: container)) { return "is named by --except" }
    if container.networkMode == "host" { return "shares the host's network" }
    if container.networkMode == "none" { return "has no network" }
    return container.isGuestInNetwork
      ? "shares another container's network, and is one workload with it" : nil
  }

  /// The values of `--port`. A container of `docker compose run` has the service's identity, and gets none of its calls.
  public func ports(of container: EngineContainer) -> [String] {
    guard !Self.isOneOff(container) else { return [] }
    if let written = container.labels[ComposeLabel.ports] { return Self.items(written) }
    let service = Self.service(of: container)
    let further = (furtherPorts[service] ?? []).subtracting(container.ports).sorted()
    // A wide range of exposed ports must not push out those that are in use.
    let numbers = container.ports.prefix(max(0, portsMax - further.count)) + further.prefix(portsMax)
    return numbers.map { "\(Self.name(ofPort: $0, of: service))=\($0)" }
  }

  private static func items(_ label: String) -> [String] { label.split { $0 == "," || $0.isWhitespace }.map(String.init) }

  /// The host names at which gateways should expose the container.
  public static func exposedHosts(of container: EngineContainer) -> [String] {
    isOneOff(container) ? [] : items(container.labels[ComposeLabel.expose] ?? "").sorted()
  }

  /// The port's name, which encodes its protocol if that is known.
  public static func name(ofPort port: UInt16, of service: String) -> String {
    "\(KnownSoftware(containerNamed: service).protocolName(of: port) ?? "port")-\(port)"
  }

  public static func isOneOff(_ container: EngineContainer) -> Bool { container.labels[ComposeLabel.oneOff] == "True" }

  /// The name of its service in the mesh.
  public static func meshService(of container: EngineContainer) -> String {
    let written = service(of: container)
    return container.extras.hasRivalService ? ServiceName.distinct(of: written) : ServiceName.made(of: written)
  }

  /// The service's additional DNS names within the project. A replica's generated name and its ID are excluded, because they
  /// identify a single container.
  public static func aliases(of container: EngineContainer) -> [String] {
    guard !isOneOff(container) else { return [] }
    let written = service(of: container)
    // Compose names a replica `PROJECT-SERVICE-1`, or `PROJECT_SERVICE_1` in older versions.
    let replicaPrefixes = ["-", "_"].map { [container.project ?? "", written, ""].joined(separator: $0).lowercased() }
    let names = Set(([written] + container.extras.aliases).map { $0.lowercased() }).filter { name in
      let isID = name.count == 12 && name.allSatisfy(\.isHexDigit)
      guard name.utf8.count <= Self.aliasBytesMax, !name.contains("=") else { return false }
      let isReplicaName = replicaPrefixes.contains { name.hasPrefix($0) && name.dropFirst($0.count).allSatisfy(\.isNumber) }
      return !isID && !isReplicaName
    }
    return Array(names.subtracting([meshService(of: container)]).sorted().prefix(CaptureLimits.aliasesMax))
  }

  /// The arguments of `attach --pid`, without the namespace.
  public func arguments(for container: EngineContainer) -> [String] {
    let service = Self.meshService(of: container)
    // Containers also inherit a free-form `version` label from their image, so accept only values such as `v1`.
    let plainVersion = container.labels["version"].flatMap { $0.first == "v" && ServiceName.made(of: $0) == $0 ? $0 : nil }
    let version = container.labels[ComposeLabel.version] ?? plainVersion ?? "v1"
    return ["--service=\(service)", "--service-account=\(service)", "--version=\(version)"]
      + ports(of: container).map { "--port=\($0)" }
  }
}
