import Cluster
import MeshActors
import MeshCompiler
import SnapshotModel

/// The state that each feature keeps beside the served snapshot. Reading it never waits for the compiler.
package final class ServedFeatures: Sendable {
  package let sites: LocalSites = .init()
  package let logins: ServedLogins = .init()
  package let releases: LocalReleases = .init()
  package let movingAddresses: MovingAddresses = .init()
  package let keyServers: KeyServers = .init()
  package let guardObjects: GuardObjects = .init()
  package let confinement: Confinement
  package let hostCapture: HostCapture
  package let attachedUnits: AttachedUnits
  package let replaced: ReplacedProcesses
  private let cluster: ClusterRuntime
  private let settings: MeshSettings

  package init(
    cluster: ClusterRuntime, settings: MeshSettings, grants: HostGrants, hostCapture: HostCapture, attachedUnits: AttachedUnits,
    replaced: ReplacedProcesses
  ) {
    self.cluster = cluster
    self.settings = settings
    confinement = Confinement(grants, cluster: cluster)
    self.hostCapture = hostCapture
    self.attachedUnits = attachedUnits
    self.replaced = replaced
  }

  var guards: GuardSurvey { GuardSurvey(cluster.view, guardObjects, settings, sites.current.sorted) }
}
