import Cluster
import Glibc
import NodeSetup
import Primitives

/// The files of the installed node after `node leave`. They stay in place, so that the node can return, until another node is
/// set up on the host.
struct DepartedNode {
  let file: ClusterFile

  /// Nil unless the host has a node, and that has left its cluster. Its own data decides, since systemd forgets the exit code of a
  /// disabled unit, and knows nothing of a start by hand.
  init?() {
    guard !SystemService.isActive, let file = try? ClusterFile(readingFile: InstalledNode.clusterFile),
      NodeLock(of: file.nodeOfThisHost, in: file).holder() == nil,
      (try? file.asOwner { NodeStorage.hasDeparted(from: file.dataDirectory(of: file.nodeOfThisHost)) }) == true
    else { return nil }
    self.file = file
  }

  /// Renames the files that are in the way of a new cluster file. Nothing is deleted, since it may be the last copy of a cluster.
  ///
  /// - Parameter isSameNode: whether the same node rejoins the same cluster. Its data then stays, since the cluster knows its keys.
  func retire(isSameNode: Bool) throws {
    let suffix = ".left-\(time(nil))"
    let data = isSameNode ? [] : [file.dataDirectory(of: file.nodeOfThisHost), file.joinSecretPath]
    for path in data + [file.path] where fileExists(path) {
      guard rename(path, path + suffix) == 0 else { throw CommandFailure("cannot move \(path) away: \(errorText(errno))") }
      Terminal.errorLine("moved \(path), of the node that has left, to \(path + suffix)")
    }
  }
}
