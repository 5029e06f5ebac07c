import Cluster
import MeshActors
import MeshCompiler
import SnapshotModel

/// The state that each feature keeps beside the served snapshot. Reading it never waits for the compiler.
package final class ServedFeatures: Sendable {
  package let sites: any OtherSites
  package let releases = LocalReleases()
  package let gatewayVIPs = GatewayVIPs()
  package let keyServers = KeyServers()
  package let guardObjects = GuardObjects()
  package let restrictionWatchers: RestrictionWatchers = RestrictionWatchers()
  package let confinement: Confinement
  package let hostCapture: HostCapture
  package let attachedUnits: AttachedUnits
  package let replaced: ReplacedProcesses
  private let cluster: ClusterRuntime
  private let settings: MeshSettings

  package init(
    cluster: ClusterRuntime, settings: MeshSettings, grants: HostGrants, sites: any OtherSites, hostCapture: HostCapture,
    attachedUnits: AttachedUnits,
    replaced: ReplacedProcesses
  ) {
    self.cluster = cluster
    self.settings = settings
    confinement = Confinement(grants, cluster: cluster)
    self.sites = sites
    self.hostCapture = hostCapture
    self.attachedUnits = attachedUnits
    self.replaced = replaced
  }

  var guards: GuardSurvey { GuardSurvey(cluster.view, guardObjects, settings, sites.served) }
}
