import Cluster
import Consensus
import Glibc
import Primitives

/// Marks a data directory until its node has received the cluster's state. Until then the directory does not identify the host,
/// since it may come from a mistyped `--node` or a folder copied before the cluster formed.
struct UnusedMark {
  private let path: String

  init(in directory: String) { path = "\(directory)/unused" }

  var exists: Bool { fileExists(path) }

  func set() throws { try replaceFile(path, with: [], mode: 0o600) }

  func removeOnceUsed(by cluster: ClusterRuntime) async {
    for await _ in cluster.changes() where cluster.view.control.hasHistory {
      unlink(path)
      return
    }
  }
}
