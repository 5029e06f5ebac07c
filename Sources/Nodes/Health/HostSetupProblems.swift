import Cluster
import Controllers
import Problems
import Telemetry

/// What this node lacks on its host.
struct HostSetupProblems: NodeComponent {
  private struct Disk: Sendable {
    let availableBytes: UInt64?
    let socketObstacle: String?
  }

  private let node: NodeRuntime
  private let disk: DiskProbe<Disk>

  init(node: NodeRuntime) {
    self.node = node
    disk = DiskProbe {
      Disk(
        availableBytes: try? DiskSpace(at: node.parts.directory).availableBytes,
        socketObstacle: SocketDirectory(of: node.node, in: node.file).obstacle)
    }
  }

  func problems() async -> [Problem] {
    let disk = await disk.value
    let obstacles = [disk?.socketObstacle, OpenFiles.warning].compactMap(\.self)
    let placement = NodePlacement.note(of: node.node, in: node.file).map { Problem(.settings, $0) }
    return obstacles.map { Problem(.hostSetup, $0) } + [lackOfSpace(disk?.availableBytes), placement].compactMap(\.self)
  }

  func metrics() async -> [MetricFamily] {
    let free = await disk.value?.availableBytes
    let series: [([String], Double)] = free.map { [([], Double($0))] } ?? []
    return [.gauge("mesh_disk_available_bytes", "Bytes that the data directory can still take.", [], series)]
  }

  /// Once a write has failed, the storage reports its own fault.
  private func lackOfSpace(_ free: UInt64?) -> Problem? {
    guard node.cluster.view.failure == nil, let free, free < DiskSpace.bytesMin else { return nil }
    let state = free >> 20 == 0 ? "full" : "nearly full"
    return Problem(.diskFull, "the disk of this node is \(state) (\(free >> 20) MiB are free for \(node.parts.directory))")
  }
}
