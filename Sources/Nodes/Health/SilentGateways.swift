import Cluster
import Controllers
import Membership
import MeshActors
import Networking
import Primitives
import Problems
import Proxy
import SnapshotModel

/// Has the ports of this node's gateways tried when their requests cease. No count shows the clients that a firewall turns away.
actor SilentGateways: NodeComponent {
  /// The recorder has new counts so often.
  private static let interval: Duration = .seconds(10)
  /// A gateway with fewer requests between two pauses is often silent by chance.
  private static let requestsMin: UInt64 = 20
  private static let portsMax: Int = 16

  private let node: NodeRuntime
  private var requests: UInt64 = 0
  private var requestsAtLastProbe: UInt64 = 0
  private var closed: [UInt16] = []

  init(node: NodeRuntime) { self.node = node }

  func run() async {
    await Reconciler().run(after: Self.interval) {
      await look()
      return .poll(Self.interval)
    }
  }

  func problems() -> [Problem] {
    closed.map { Problem(.gatewayUnreachable, "the gateway's requests have ceased, and its port \($0) takes no connection") }
  }

  private func look() async {
    let latest = await node.ownTraffic.gatewayRequests
    guard exchange(&requests, with: latest) == latest else { return closed = [] }
    guard latest - requestsAtLastProbe >= Self.requestsMin || !closed.isEmpty else { return }
    requestsAtLastProbe = latest
    let answers = await askAll(ports) { [node] in await ReachabilityActor.isOpen($0, node.cluster, using: node.system) }
    closed = answers.filter { $0.value == false }.map(\.key).sorted()
  }

  /// Those of HTTP at the node's own address. A probe of an opaque port would reach an application.
  private var ports: [UInt16] {
    get async {
      guard let serving = await node.snapshots.serving else { return [] }
      let own = IPAddress(node.cluster.local.address.host)
      let ofHTTP = Set(serving.snapshot.gateways.filter { !$0.table.ports.isEmpty }.map(\.port))
      let open = serving.listeners.compactMap { status -> UInt16? in
        guard case .gateway(let port, _) = status.listener.kind, ofHTTP.contains(port), let ip = status.address?.ip else {
          return nil
        }
        return ip.isUnspecified || ip == own ? status.address?.port : nil
      }
      return Array(Set(open).sorted().prefix(Self.portsMax))
    }
  }
}
