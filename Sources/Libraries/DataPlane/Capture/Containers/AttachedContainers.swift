/// A set of containers attached as workloads, and the files of the systemd unit that watches them.
public struct AttachedContainers: Hashable, Sendable {
  private static let optionsDirectory = "/etc/mesh/containers"
  public static let stateDirectory: String = "/var/lib/mesh-containers"

  public let selector: ContainerSelector

  public init(_ selector: ContainerSelector) { self.selector = selector }

  /// All container attachments of this host.
  public static var all: [AttachedContainers] {
    OptionsFile.names(in: optionsDirectory).compactMap { try? AttachedContainers(ContainerSelector(instance: $0)) }
  }

  /// Whether containers are attached as this service without an account, which is then the node's to fill in.
  public static func leavesAccount(of service: String, in namespace: String) -> Bool {
    all.map(\.optionsFile).contains { file in
      file.service.map { $0 == (namespace, service) } == true && file.namedAccount == nil
    }
  }

  public var unit: String { "mesh-container@\(selector.instance).service" }
  public var optionsFile: OptionsFile { OptionsFile(named: selector.instance, in: Self.optionsDirectory) }
  /// The arguments of `mesh-node attach --foreground`.
  public var arguments: [String] { optionsFile.arguments(in: "ATTACH_OPTIONS") }
  /// The file with its `ContainerRestrictions`.
  public var restrictionsPath: String { "\(Self.stateDirectory)/\(selector.instance).json" }
  public var dropInPath: String { "\(AttachedUnit.unitsDirectory)/\(unit).d/mesh.conf" }

  /// The contents of the files to write, by path.
  ///
  /// - Parameters:
  ///   - arguments: the arguments of `mesh-node attach --foreground`.
  ///   - socketUnit: the systemd unit that opens the engine's socket, for an engine that has no daemon to do so.
  public func files(arguments: [String], socketUnit: String?) -> [String: String] {
    let header = "# Written by `mesh-node attach`, removed by `mesh-node detach \(selector.option)`."
    return [
      optionsFile.path: [OptionsFile.line("ATTACH_OPTIONS", selector.arguments + arguments), GuardedPorts.all.assignment],
      dropInPath: ["[Unit]"] + (socketUnit.map { ["Wants=\($0)"] } ?? []),
    ].mapValues { ([header] + $0).joined(separator: "\n") + "\n" }
  }
}
