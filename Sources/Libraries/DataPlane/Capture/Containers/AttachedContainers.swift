/// Containers that are workloads, and the files of the unit that follows them.
public struct AttachedContainers: Hashable, Sendable {
  private static let optionsDirectory = "/etc/mesh/containers"

  public let selector: ContainerSelector

  public init(_ selector: ContainerSelector) { self.selector = selector }

  /// Those of this host.
  public static var all: [AttachedContainers] {
    OptionsFile.names(in: optionsDirectory).compactMap { try? AttachedContainers(ContainerSelector(instance: $0)) }
  }

  public var unit: String { "mesh-container@\(selector.instance).service" }
  public var optionsFile: OptionsFile { OptionsFile(named: selector.instance, in: Self.optionsDirectory) }
  /// Of `mesh-node attach --foreground`.
  public var arguments: [String] { optionsFile.arguments(in: "ATTACH_OPTIONS") }
  public var dropInPath: String { "\(AttachedUnit.unitsDirectory)/\(unit).d/mesh.conf" }

  /// Contents by path.
  ///
  /// - Parameters:
  ///   - arguments: of `mesh-node attach --foreground`.
  ///   - socketUnit: opens the engine's socket, where the engine has no daemon that does.
  public func files(arguments: [String], socketUnit: String?) -> [String: String] {
    let header = "# Written by `mesh-node attach`, removed by `mesh-node detach \(selector.option)`."
    return [
      optionsFile.path: [OptionsFile.line("ATTACH_OPTIONS", selector.arguments + arguments), GuardedPorts.all.assignment],
      dropInPath: ["[Unit]"] + (socketUnit.map { ["Wants=\($0)"] } ?? []),
    ].mapValues { ([header] + $0).joined(separator: "\n") + "\n" }
  }
}
