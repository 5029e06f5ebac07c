import Cluster
import Controllers
import Problems

/// What this node lacks on its host.
struct HostSetupProblems: NodeComponent {
  let node: NodeRuntime

  func problems() async -> [Problem] {
    let obstacles = [SocketDirectory(of: node.node, in: node.file).obstacle, OpenFiles.warning].compactMap(\.self)
    return obstacles.map { Problem(.hostSetup, $0) }
      + [
        fullDisk, node.parts.audit?.trouble.map { Problem(.auditLog, $0) },
        NodePlacement.note(of: node.node, in: node.file).map { Problem(.settings, $0) },
      ].compactMap(\.self)
  }

  /// Before a write has failed. From then on the node is not ready.
  private var fullDisk: Problem? {
    guard node.cluster.view.failure == nil, let free = try? DiskSpace(at: node.parts.directory).availableBytes,
      free < DiskSpace.bytesMin
    else { return nil }
    return Problem(.diskFull, "the disk of this node is full (\(free >> 20) MiB are free for \(node.parts.directory))")
  }
}
