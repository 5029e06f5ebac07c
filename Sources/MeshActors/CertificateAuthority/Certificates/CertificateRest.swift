import Cluster
import Networking

/// How seldom certificates are looked at while nothing is lacking and the cluster does not change.
enum CertificateRest {
  static let renewalInterval: Duration = .seconds(5)
  /// Bounds how long a clock that was set goes unnoticed.
  static let validityInterval: Duration = .seconds(2)

  /// Whether those intervals are nothing beside the certificates' lives.
  static func areLongLived(_ leaves: [Certificate?]) -> Bool {
    leaves.allSatisfy { leaf in leaf.map { $0.notAfter - $0.notBefore >= 1_800 } ?? false }
  }
}

extension Wakeup {
  func signal(atChangesOf cluster: ClusterRuntime) async { for await _ in cluster.changes() { signal() } }
}
