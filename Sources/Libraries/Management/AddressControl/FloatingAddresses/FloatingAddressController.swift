import Cluster
import FeatureSupport
import Membership
import MeshActors
import MeshObjects
import Primitives
import Problems

/// Tells the other nodes which floating addresses this host has. keepalived or Pacemaker decide that, not the mesh.
package actor FloatingAddressController: NodeComponent {
  package typealias Publish = @Sendable ([(key: RegistryKey, body: [UInt8]?)]) async throws -> Void

  /// A failover of keepalived takes three seconds.
  private static let interval: Duration = .milliseconds(200)
  /// Each address is a registry entry. A host has only a few, unless a configured range is far too wide.
  private static let addressesMax: Int = 64
  /// After a move, the former holder may have the address until its node is found dead.
  private static let overlapMilliseconds: UInt64 = 10_000

  private let cluster: any ClusterAccess
  private let hostAddresses: @Sendable () -> Set<String>
  private let publish: Publish
  private var claims = FloatingClaims()
  private var published: Set<String> = []
  private var excess: Int = 0

  package init(cluster: any ClusterAccess, hostAddresses: @escaping @Sendable () -> Set<String>, publish: @escaping Publish) {
    self.cluster = cluster
    self.hostAddresses = hostAddresses
    self.publish = publish
  }

  package func run() async { await Reconciler(cluster, on: [.objects, .trust]).run { await reconcile() } }

  /// Publishes a claim for each floating address that has appeared on this host, and withdraws it once the address is gone.
  private func reconcile() async -> Reconciler.Next {
    claims.follow(cluster.view)
    let local = cluster.local
    let allowed = claims.allowed
    let nodeAddresses = Set(local.hosts.all + local.listenHosts.all)
    let candidates = allowed.ranges.isEmpty ? [] : hostAddresses().subtracting(nodeAddresses)
    let found = candidates.sorted().filter {
      allowed.allows($0, onWorkerNode: cluster.isWorker ? local.name.string : nil)
    }
    excess = max(0, found.count - Self.addressesMax)
    let present = Set(found.prefix(Self.addressesMax))
    // The previous process's registry entries stay in effect for a few seconds after a reload.
    let claimed = claims.byAddress.compactMapValues { $0.first { $0.node == local.name }?.since }
    // Keep an existing claim's timestamp: a newer one would take the calls from another host that also has the address.
    let now = cluster.clock.milliseconds()
    let newClaims: [(String, [UInt8]?)] = present.subtracting(published).map {
      ($0, FloatingClaims.body(since: claimed[$0] ?? now))
    }
    let withdrawals: [(String, [UInt8]?)] = published.union(claimed.keys).subtracting(present).map { ($0, nil) }
    let entries: [(String, [UInt8]?)] = withdrawals + newClaims
    do {
      if !entries.isEmpty {
        try await publish(entries.map { (RegistryKey(owner: local.name, kind: .floatingAddress, namespace: "", name: $0), $1) })
      }
    } catch { return .retry(atLatest: .seconds(1)) }
    published = present
    return allowed.ranges.isEmpty ? .never : .after(Self.interval)
  }

  package func problems() async -> [Problem] {
    let view = cluster.view
    let now = cluster.clock.milliseconds()
    let shared = claims.byAddress.sorted { $0.key < $1.key }.compactMap { address, all -> Problem? in
      let alive = all.filter { view.member($0.node)?.state == .alive }
      guard alive.count > 1, now - min(now, alive[0].since) >= Self.overlapMilliseconds else { return nil }
      let names = alive.map(\.node.string).sorted().joined(separator: " and ")
      return Problem(
        .floatingAddress, "\(names) have the floating address \(address) at once; calls go to \(alive[0].node)", scope: .cluster
      )
    }
    guard excess > 0 else { return shared }
    let text = "this host has more than \(Self.addressesMax) floating addresses, so calls to \(excess) of them pass the mesh by"
    return shared + [Problem(.floatingAddress, text, remedy: "narrow the ranges; see mesh-node workload floating-address list")]
  }
}
