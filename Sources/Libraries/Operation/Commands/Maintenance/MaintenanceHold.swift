import Capture
import Cluster
import NodeSetup
import Primitives

/// Drop-ins that keep a reboot or a package's script from starting the node and the attached units during maintenance.
enum MaintenanceHold {
  private static let name: String = "mesh-maintenance.conf"
  private static let unitsDirectory: String = "/etc/systemd/system"
  private static let text: String = """
    # Written by `mesh-node node maintenance begin`, removed by `mesh-node node maintenance end`.
    [Unit]
    ConditionPathExists=!\(InstalledNode.maintenanceFile)

    """

  static func place() throws {
    // The node comes last, since a unit that started without it would run outside the mesh.
    for path in AttachedUnit.all.flatMap(paths) + ["\(unitsDirectory)/\(InstalledNode.unit).d/\(name)"] {
      try UnitFile.write(text, to: path)
    }
    try Systemctl.run("daemon-reload")
  }

  static func lift() throws {
    for path in fileNames(in: unitsDirectory).map({ "\(unitsDirectory)/\($0)/\(name)" }) where fileExists(path) {
      try UnitFile.remove(path)
    }
    try Systemctl.run("daemon-reload")
  }

  /// One maintenance drop-in for each drop-in that `attach` has written for a service, socket or timer.
  static func paths(of unit: AttachedUnit) -> [String] {
    let directories = unit.writtenPaths.compactMap { path in path.lastIndex(of: "/").map { String(path[..<$0]) } }
    return Set(directories).filter { !$0.hasSuffix(".slice.d") }.sorted().map { "\($0)/\(name)" }
  }
}
