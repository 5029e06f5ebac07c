import Cluster
import Glibc
import Membership
import Networking
import NodeSetup
import Primitives

extension ClusterFile {
  /// The settings that a reload cannot change. Different versions compare this text.
  func placement(of node: Node) -> String {
    "cluster \(cluster), trust domain \(trustDomain), address \(node.hosts.all.joined(separator: " and ")), "
      + "ports \([ports.mesh, ports.link, ports.metrics, ports.health]), data directory \(dataDirectory(of: node))"
  }

  /// Finds mistakes that would keep any new process from starting, while the running process can still carry on.
  func checkBeforeReload(of node: Node, replacing predecessor: Predecessor) throws {
    guard placement(of: node) == predecessor.placement else {
      throw StartFailure("\(path) has a change that needs a restart; the node runs with \(predecessor.placement)")
    }
    if let adminGroup { _ = try AdminGroup(named: adminGroup) }
    if !hasJoined { _ = try JoinSecret(path: joinSecretPath) }
    for case let log? in [accessLog, auditLog?.replacing("{node}", with: node.name.string)]
    where log != "off" && log != "stdout" {
      _ = try LogDestination.named(resolved(log))
    }
    if !predecessor.isFallingBack { try checkRoom(in: dataDirectory(of: node)) }
  }

  /// Checks that the running process can save its state. Only a real write detects quotas, inodes and a read-only file system.
  private func checkRoom(in directory: String) throws(StartFailure) {
    let probe = "\(directory)/reload-probe"
    defer { unlink(probe) }
    // Random, since some file systems compress.
    do { try replaceFile(probe, with: secureRandom(count: ReloadLimits.roomBytesMin), mode: 0o600) } catch {
      throw StartFailure("the data directory cannot be written (\(error)); make room on its disk, then reload again")
    }
  }
}
