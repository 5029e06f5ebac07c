import AdminProtocol
import Cluster
import EnvoyAPI
import FeatureSupport
import MeshActors
import Networking
import Primitives
import Proxy
import Transport

/// The parts of a running node that the admin API works with. `NodeServices+Handlers` gives each handler those that it uses.
public final class NodeServices: Sendable {
  let settings: NodeSettings
  let cluster: ClusterRuntime
  let access: ConnectedCluster
  let system: SocketActorSystem
  let links: LinkNetwork
  let proxy: ProxyRuntime
  let snapshots: SnapshotPublisher
  let features: ServedFeatures
  let workloads: LocalWorkloads
  let gateways: LocalGateways
  let configuration: ConfigurationClient
  let serving: RevisionPropagation
  let xds: XDSServer
  let ownTraffic: TrafficRecorder
  let authority: NodeCA
  let secretFiles: JoinSecretFiles
  let catchingUp: StartupCatchUp
  let clock: WallClock
  let loop: EventLoop
  let audit: (any AuditSink)?
  let state: AdminState
  let control: any NodeControl

  package init(
    settings: NodeSettings, cluster: ClusterRuntime, access: ConnectedCluster, system: SocketActorSystem, links: LinkNetwork,
    proxy: ProxyRuntime, snapshots: SnapshotPublisher, workloads: LocalWorkloads, gateways: LocalGateways,
    configuration: ConfigurationClient, serving: RevisionPropagation, features: ServedFeatures, xds: XDSServer,
    ownTraffic: TrafficRecorder, authority: NodeCA, secretFiles: JoinSecretFiles, catchingUp: StartupCatchUp, clock: WallClock,
    loop: EventLoop, audit: (any AuditSink)?, state: AdminState, control: any NodeControl
  ) {
    self.settings = settings
    self.cluster = cluster
    self.access = access
    self.system = system
    self.links = links
    self.proxy = proxy
    self.snapshots = snapshots
    self.features = features
    self.workloads = workloads
    self.gateways = gateways
    self.configuration = configuration
    self.serving = serving
    self.xds = xds
    self.ownTraffic = ownTraffic
    self.authority = authority
    self.secretFiles = secretFiles
    self.catchingUp = catchingUp
    self.clock = clock
    self.loop = loop
    self.audit = audit
    self.state = state
    self.control = control
  }

  var name: NodeName { settings.name }
  var certificateReports: CertificateReports { CertificateReports(cluster.view, at: clock.seconds) }
}

/// The caches and sessions that the admin API keeps between requests.
public struct AdminState: Sendable {
  public let dashboard: Dashboard
  public let attachments = AttachmentReports()
  let meshTraffic: TrafficCollection
  let overview: OverviewCache
  let gatewayConditions = GatewayConditions()
  let registrations = RegistrationRate()

  package init(
    _ traffic: TrafficCollection, cluster: ClusterRuntime, proxy: ProxyRuntime, snapshots: SnapshotPublisher, clock: WallClock,
    features: ServedFeatures, directory: String, demoDirectory: String?
  ) {
    dashboard = Dashboard(directory: directory, sharedDirectory: demoDirectory, clock: clock)
    meshTraffic = traffic
    overview = OverviewCache(traffic, cluster: cluster, proxy: proxy, snapshots: snapshots, features: features, clock: clock)
  }
}
