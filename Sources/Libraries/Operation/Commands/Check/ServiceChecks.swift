import Capture
import NodeSetup

/// Why the package's service does not run.
enum ServiceChecks {
  static func all(of node: ClusterFile.Node, in file: ClusterFile) -> [CheckResult] {
    let ofFiles = file.ownerChecks(of: node)
    guard ofFiles.isEmpty, file.path == InstalledNode.clusterFile, Systemctl.isRunning,
      let unit = try? Systemctl.facts(of: InstalledNode.unit), ["activating", "failed"].contains(unit["ActiveState"]),
      case let status = unit["StatusText"], !status.isEmpty
    else { return ofFiles }
    return [.error(.node, status, why: "the service cannot start before this is mended", fix: nil)]
  }
}
