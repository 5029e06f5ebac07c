import Cluster
import FeatureSupport
import Membership
import MeshActors
import Networking
import Primitives
import Problems
import Proxy
import SnapshotModel
import Transport

/// Triggers a probe of this node's gateway ports when requests stop, since no metric shows clients blocked by a firewall.
actor SilentGateways: NodeComponent {
  /// The interval at which the traffic recorder has new counts.
  private static let interval: Duration = .seconds(10)
  /// A gateway with fewer requests than this between idle periods is often idle by chance.
  private static let requestsMin: UInt64 = 20
  private static let portsMax: Int = 16

  private let cluster: ClusterRuntime
  private let system: SocketActorSystem
  private let snapshots: SnapshotPublisher
  private let ownTraffic: TrafficRecorder
  private var requests: UInt64 = 0
  private var requestsAtLastProbe: UInt64 = 0
  private var closedPorts: [UInt16] = []

  init(cluster: ClusterRuntime, system: SocketActorSystem, snapshots: SnapshotPublisher, ownTraffic: TrafficRecorder) {
    self.cluster = cluster
    self.system = system
    self.snapshots = snapshots
    self.ownTraffic = ownTraffic
  }

  func run() async {
    await Reconciler().run(after: Self.interval) {
      await probeIfSilent()
      return .poll(Self.interval)
    }
  }

  func problems() -> [Problem] {
    closedPorts.map {
      Problem(.gatewayUnreachable, "the gateway's requests have ceased, and its port \($0) takes no connection")
    }
  }

  private func probeIfSilent() async {
    let latest = await ownTraffic.gatewayRequests
    let hasNewRequests = latest != requests
    requests = latest
    if hasNewRequests {
      closedPorts = []
      return
    }
    // Probe once when a busy gateway falls silent, and then for as long as a port stays closed.
    let wasBusy = latest - requestsAtLastProbe >= Self.requestsMin
    guard wasBusy || !closedPorts.isEmpty else { return }
    requestsAtLastProbe = latest
    let answers = await askAll(ports) { [cluster, system] in await ReachabilityActor.isOpen($0, cluster, using: system) }
    closedPorts = answers.filter { $0.value == false }.map(\.key).sorted()
  }

  /// The HTTP ports on the node's own address. A probe of an opaque port would reach an application.
  private var ports: [UInt16] {
    get async {
      guard let serving = await snapshots.serving else { return [] }
      let own = IPAddress(cluster.local.address.host)
      let httpPorts = Set(serving.snapshot.gateways.filter { !$0.table.ports.isEmpty }.map(\.port))
      let open = serving.listeners.compactMap { status -> UInt16? in
        guard case .gateway(let port, _) = status.listener.kind, httpPorts.contains(port), let ip = status.address?.ip else {
          return nil
        }
        return ip.isUnspecified || ip == own ? status.address?.port : nil
      }
      return Array(Set(open).sorted().prefix(Self.portsMax))
    }
  }
}
