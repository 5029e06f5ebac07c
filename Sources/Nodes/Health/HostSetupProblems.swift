import Cluster
import FeatureSupport
import Networking
import NodeSetup
import Problems
import Telemetry

/// Reports the prerequisites that this node's host is missing.
struct HostSetupProblems: NodeComponent {
  private struct Disk: Sendable {
    let availableBytes: UInt64?
    let socketObstacle: String?
  }

  private let parts: NodeParts
  private let cluster: ClusterRuntime
  private let disk: DiskProbe<Disk>
  private let slowLookups: String? =
    SocketOwners.areTold
    ? nil
    : "the kernel lacks tcp_diag, so finding the user of each new connection is slow; "
      + "run modprobe tcp_diag, and reload the node"

  init(parts: NodeParts, cluster: ClusterRuntime) {
    self.parts = parts
    self.cluster = cluster
    disk = DiskProbe {
      Disk(
        availableBytes: try? DiskSpace(at: parts.directory).availableBytes,
        socketObstacle: SocketDirectory(of: parts.node, in: parts.file).obstacle)
    }
  }

  func problems() async -> [Problem] {
    let disk = await disk.value
    let obstacles = [disk?.socketObstacle, OpenFiles.warning, slowLookups].compactMap(\.self)
    let placement = NodePlacement.note(of: parts.node, in: parts.file).map { Problem(.settings, $0) }
    return obstacles.map { Problem(.hostSetup, $0) } + [lackOfSpace(disk?.availableBytes), placement].compactMap(\.self)
  }

  func metrics() async -> [MetricFamily] {
    let free = await disk.value?.availableBytes
    let series: [([String], Double)] = free.map { [([], Double($0))] } ?? []
    return [MetricFamily(\.meshDiskAvailableBytes, series)]
  }

  /// Warns of a disk that is nearly full. Nil once a write has failed, since the storage then reports its own fault.
  private func lackOfSpace(_ free: UInt64?) -> Problem? {
    guard cluster.view.failure == nil, let free, free < DiskSpace.bytesMin else { return nil }
    let state = free >> 20 == 0 ? "full" : "nearly full"
    return Problem(.diskFull, "the disk of this node is \(state) (\(free >> 20) MiB are free for \(parts.directory))")
  }
}
