import Cluster
import Networking

/// The slower intervals for checking certificates while none is missing and the cluster does not change.
enum RenewalPollInterval {
  /// The time between two checks of whether a certificate is due for renewal.
  static let renewalInterval: Duration = .seconds(5)
  /// The time between two checks of validity. It bounds how long a change of the clock goes unnoticed.
  static let validityInterval: Duration = .seconds(2)

  /// The shortest lifetime beside which these intervals do not matter.
  private static let longLifetimeSeconds: Int64 = 1_800

  /// Whether the slower intervals may be used: no certificate is missing (nil), and each has a long lifetime.
  static func areLongLived(_ leaves: [Certificate?]) -> Bool {
    leaves.allSatisfy { leaf in leaf.map { $0.notAfter - $0.notBefore >= longLifetimeSeconds } ?? false }
  }
}

extension Wakeup {
  /// Ends the wait between two checks at each change of the cluster. It runs until its task is cancelled.
  func signal(atChangesOf cluster: ClusterRuntime) async { for await _ in cluster.changes() { signal() } }
}
