import Cluster
import Consensus
import Glibc
import Primitives

/// Marks a data directory until its node has had the cluster's state. Before that it does not say who a host is, since it may come from
/// a mistyped `--node`, or from a folder that was copied before the cluster formed.
struct UnusedMark {
  private let path: String

  init(in directory: String) { path = "\(directory)/unused" }

  var exists: Bool { fileExists(path) }

  func set() throws { try replaceFile(path, with: [], mode: 0o600) }

  func removeOnceUsed(by cluster: ClusterRuntime) async {
    for await _ in cluster.changes() where cluster.view.control.applied.index > .zero {
      unlink(path)
      return
    }
  }
}
