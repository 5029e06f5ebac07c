import Cluster
import Networking

/// The slower intervals for checking certificates while none is missing and the cluster does not change.
enum RenewalPollInterval {
  static let renewalInterval: Duration = .seconds(5)
  /// The time between two checks of validity. It bounds how long a change of the clock goes unnoticed.
  static let validityInterval: Duration = .seconds(2)

  /// Whether all certificates live so long that these intervals do not matter.
  static func areLongLived(_ leaves: [Certificate?]) -> Bool {
    leaves.allSatisfy { leaf in leaf.map { $0.notAfter - $0.notBefore >= 1_800 } ?? false }
  }
}

extension Wakeup {
  func signal(atChangesOf cluster: ClusterRuntime) async { for await _ in cluster.changes() { signal() } }
}
