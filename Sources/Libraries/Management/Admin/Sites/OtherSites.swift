import AdminProtocol
import Cluster
import Consensus
import Primitives
import Sites
import SnapshotModel

/// What `explain`, the dashboard and other commands ask about sites. The protocol lets `Admin` build in parallel with `SiteControl`.
package protocol OtherSites: Sendable {
  /// The sites of the snapshot that this node serves, sorted by name.
  var served: [SiteView] { get }

  /// The sites that this state of the Raft log has, invited ones included, sorted by name.
  func names(in control: ControlState) -> [DNSLabel]
  /// The reply of `AdminAPI.sites`.
  func info(of cluster: ClusterRuntime, exporting exports: [ExportedService], atMilliseconds now: UInt64) -> SitesInfo
}
