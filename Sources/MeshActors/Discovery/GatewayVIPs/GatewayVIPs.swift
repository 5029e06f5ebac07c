import Cluster
import Consensus
import Membership
import MeshCompiler
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization

/// The gateway VIPs of the served snapshot, and their holders according to the registry.
public final class GatewayVIPs: SnapshotInput, SnapshotSubscriber {
  package struct Entry: Sendable {
    package let definition: GatewayVIP
    package let address: IPAddress
    /// The number of this node's open listeners at the address.
    package var openPorts: Int = 0
    package var portFailure: String?
  }

  private struct State {
    var entries: [Entry] = []
    /// The addresses beyond `ElectionLimits.addressesMax`, which no node holds.
    var excess: [GatewayVIP] = []
    var snapshot: MeshSnapshot?
  }

  private let state: Mutex<State> = Mutex(State())
  private let unstoredDrain: Atomic<Bool> = Atomic(false)
  /// Signalled after each snapshot that has gateway VIPs or has just lost them, and when `drainsWithoutQuorum` changes.
  package let changes = Wakeup()

  package var entries: [Entry] { state.withLock { $0.entries } }

  /// Whether this node listens at one of the addresses.
  public var isServedHere: Bool { entries.contains { $0.openPorts > 0 } }

  /// Whether the node was told to drain while the log could not store that. Such a drain ends when the quorum is back.
  public var drainsWithoutQuorum: Bool {
    get { unstoredDrain.load(ordering: .relaxed) }
    set { if unstoredDrain.exchange(newValue, ordering: .relaxed) != newValue { changes.signal() } }
  }

  package init() {}

  /// Lets listeners open at addresses that this host does not hold yet.
  package func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    AbsentAddresses.inForce = Set(compiler.gatewayVIPs.compactMap { IPAddress($0.address) })
  }

  package nonisolated(nonsending) func willAnnounce(
    _ served: inout ServedSnapshot, _ round: SnapshotRound, _ compiler: SnapshotCompiler
  ) async {
    use(compiler.gatewayVIPs, servedBy: served.listeners, of: served.snapshot)
  }

  func use(_ addresses: [GatewayVIP], servedBy listeners: [ListenerStatus], of snapshot: MeshSnapshot?) {
    let entries = addresses.prefix(ElectionLimits.addressesMax).compactMap { definition -> Entry? in
      guard let address = IPAddress(definition.address) else { return nil }
      let own = listeners.filter { $0.listener.address.ip == address }
      return Entry(
        definition: definition, address: address, openPorts: own.count { $0.error == nil },
        portFailure: own.compactMap(\.error).first?.description)
    }
    let excess = Array(addresses.dropFirst(ElectionLimits.addressesMax))
    let new = State(entries: entries, excess: excess, snapshot: entries.isEmpty ? nil : snapshot)
    let before = state.withLock { exchange(&$0, with: new) }
    if !entries.isEmpty || !before.entries.isEmpty { changes.signal() }
  }

  /// Whether the routes at an address have destinations, and none of those has a healthy endpoint.
  package func lacksEndpoints(at address: IPAddress) -> Bool {
    guard let snapshot = state.withLock({ $0.snapshot }) else { return false }
    let listeners = snapshot.gateways.filter { $0.bind.flatMap { IPAddress($0) } == address }
    let clusters = Set(listeners.flatMap(\.destinations).compactMap(\.cluster))
    return !clusters.isEmpty && !clusters.contains { snapshot.clusters.peek($0).endpoints.contains { $0.health == .healthy } }
  }

  public func holdings(in view: ClusterView) -> [VIPOwnership] {
    let (entries, excess) = state.withLock { ($0.entries, $0.excess) }
    if entries.isEmpty { return [] }
    let registryEntries = VIPEntries(view)
    return entries.map { Self.holding($0.definition, among: registryEntries.peers(for: $0)) }
      + excess.map { definition in
        var holding = VIPOwnership(address: definition.address, gateways: definition.gateways)
        holding.problem = "a cluster has at most \(ElectionLimits.addressesMax) gateway VIPs; let Gateways share one"
        return holding
      }
  }

  /// Describes who holds an address and who stands by, and the problem of the holder or the reason why there is none.
  private static func holding(_ definition: GatewayVIP, among all: [VIPElection.Peer]) -> VIPOwnership {
    func words(_ peer: VIPElection.Peer) -> String { "\(peer.name): \(peer.vipClaim.problem)" }
    var holding = VIPOwnership(address: definition.address, gateways: definition.gateways)
    let live = all.filter(\.state.isLive)
    let standby = live.filter(\.vipClaim.isCandidate)
    holding.standby = standby.map(\.name.string)
    holding.obstacles = live.filter { $0.vipClaim.phase == .unable }.map(words)
    // The highest claim wins, and among equal claims the lowest name.
    if let holder = live.filter(\.vipClaim.holds).max(by: { ($0.vipClaim.claim, $1.name) < ($1.vipClaim.claim, $0.name) }) {
      holding.holder = holder.name.string
      holding.claim = holder.vipClaim.claim
      holding.problem = holder.vipClaim.problem.isEmpty ? nil : holder.vipClaim.problem
    } else if let asking = standby.first(where: { !$0.vipClaim.problem.isEmpty }) {
      holding.problem = asking.vipClaim.problem
    } else if standby.isEmpty, !all.contains(where: { $0.vipClaim.phase == .reloading }) {
      holding.problem = holding.obstacles.first ?? "no live gateway opens its ports; see: mesh-node analyze, gateway list"
    }
    return holding
  }
}

/// The nodes' VIP claims in the registry, without the claims that a node has no right to make.
package struct VIPEntries {
  private let view: ClusterView
  private let registryEntries: [(owner: NodeName, vipClaims: [VIPClaim])]
  /// Each node's gateways in the registry, which omits those outside a worker node's grant.
  private let gateways: [NodeName: [WorkloadRecord]]

  package init(_ view: ClusterView) {
    self.view = view
    registryEntries = view.registry.vipClaimsByNode
    gateways = view.registry.classes == nil ? [:] : Dictionary(grouping: view.gateways, by: \.node)
  }

  /// Whether the node's class (control or worker) allows it to hold the VIP.
  package func admits(_ node: NodeName, to definition: GatewayVIP) -> Bool {
    guard let classes = view.registry.classes, !classes.controlNodes.contains(node) else { return true }
    let locality = view.member(node)?.locality ?? ""
    return definition.interfaces(onNode: node, at: locality) != nil
      && definition.mayBeHeld(byWorkerWith: (gateways[node] ?? []).map { GatewaySite($0, hosts: $0.nodeAddresses) })
  }

  /// Returns the nodes that take part in the election for an address, including this one.
  package func peers(for entry: GatewayVIPs.Entry) -> [VIPElection.Peer] {
    let bytes = entry.address.bytes
    return registryEntries.compactMap { owner, vipClaims in
      guard let vipClaim = vipClaims.first(where: { $0.address == bytes }) else { return nil }
      let isOwnInability = vipClaim.phase == .unable && owner == view.raft.local
      guard isOwnInability || admits(owner, to: entry.definition) else { return nil }
      return VIPElection.Peer(name: owner, state: view.member(owner)?.state ?? .dead, vipClaim: vipClaim)
    }
  }
}

extension GatewayListener {
  fileprivate var destinations: [WeightedDestination] {
    switch role {
    case .http, .https: table.ports.flatMap { $0.virtualHosts.flatMap { $0.routes.flatMap(\.destinations) } }
    case .tls(_, let routes), .tcp(let routes), .udp(let routes): routes.flatMap(\.destinations)
    case .passthrough(let routes): routes.flatMap(\.route.destinations)
    case .autoPassthrough: []
    }
  }
}
