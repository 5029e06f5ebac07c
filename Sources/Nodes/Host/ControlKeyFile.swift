import Cluster
import Consensus
import Glibc

/// A worker node's copy of the public key that authenticates control nodes. A worker node has no join secret, so without this it
/// could trust nobody after losing `local.db`.
struct ControlKeyFile {
  /// A P-256 key has 91 bytes.
  private static let bytesMax: Int = 1_024

  private let path: String

  init(in directory: String) { path = "\(directory)/pki/control-key" }

  /// Empty if there is no key file.
  var key: [UInt8] { (try? readFile(path, bytesMax: Self.bytesMax)) ?? [] }

  func follow(_ cluster: ClusterRuntime) async {
    var kept = key
    for await _ in cluster.changes() where cluster.view.isTrusted(cluster.local.name) {
      let wanted = cluster.isWorker ? cluster.view.control.rights.admissions.controlKey : []
      guard wanted != kept else { continue }
      kept = wanted
      // Ignore failures, since the next start writes the file again.
      if wanted.isEmpty { unlink(path) } else { try? replaceFile(path, with: wanted, mode: 0o600) }
    }
  }
}
