import Cluster
import Consensus
import Glibc
import Primitives

/// Marks a data directory until its node has received the cluster's state. Until then the directory does not identify the host,
/// since it may come from a mistyped `--node` or a folder copied before the cluster formed.
public struct UnusedMark {
  private let path: String

  public init(in directory: String) { path = "\(directory)/unused" }

  public var exists: Bool { fileExists(path) }

  public func set() throws { try replaceFile(path, with: [], mode: 0o600) }

  public func removeOnceUsed(by cluster: ClusterRuntime) async {
    for await _ in cluster.changes() where cluster.view.control.hasHistory {
      unlink(path)
      return
    }
  }
}
