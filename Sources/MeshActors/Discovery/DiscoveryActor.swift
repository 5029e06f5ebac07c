import Cluster
import Consensus
import Distributed
import Membership
import Networking
import Primitives
import SnapshotModel
import Transport

/// Runs on the holder of the discovery role: gives services their addresses, and watches that all registries agree.
public distributed actor DiscoveryActor: MeshActor {
  public static let name = "discovery"
  public static let targets = [
    MeshTarget("registryDigest()") { (actor: DiscoveryActor) in try await actor.registryDigest() }
  ]

  /// How long an allocation may take to be applied here: longer than an overloaded leader spends batching such entries.
  private static let applyTimeout: Duration = .seconds(10)
  /// How long gossip may take to bring two registries into agreement.
  package static let gracePeriod: Duration = .seconds(15)
  /// The most nodes asked for a digest. Each may cost a handshake, and address allocation waits meanwhile.
  private static let confirmationsMax = 8
  private static let confirmationTimeout: Duration = .milliseconds(250)

  private let cluster: ClusterRuntime
  private let snapshots: SnapshotPublisher
  private var absentNames = AbsentNames()

  public init(cluster: ClusterRuntime, snapshots: SnapshotPublisher, actorSystem: SocketActorSystem) {
    self.cluster = cluster
    self.snapshots = snapshots
    self.actorSystem = actorSystem
  }

  /// The digest of the registry that this node holds, to compare nodes with.
  public distributed func registryDigest() -> UInt64 { cluster.view.registry.digestHash }

  /// The nodes whose registry has differed from this one's for longer than `gracePeriod`.
  package nonisolated func nodesOutOfStep() async -> [NodeName] {
    let nodes = await whenLocal { await $0.cluster.nodesWithAnotherRegistry(forOver: Self.gracePeriod) } ?? []
    guard nodes.count <= Self.confirmationsMax, let own = try? await registryDigest() else { return nodes }
    // In a large cluster a node's last gossip may be old, so the node is asked whether it has caught up since.
    let digests = await RemoteCall.with(timeout: Self.confirmationTimeout) {
      await askAll(nodes) { [actorSystem] in try? await DiscoveryActor.on($0, using: actorSystem).registryDigest() }
    }
    return digests.filter { $0.value != own }.map(\.key)
  }

  /// Allocates an address to every host that lacks one, and frees the addresses of forgotten names.
  package nonisolated func settleAddresses() async throws { try await whenLocal { try await $0.settle() } }

  /// Forgets how long names have been absent, since the role's next holder counts from the start.
  package nonisolated func resign() async { await whenLocal { $0.absentNames = AbsentNames() } }

  private func settle() async throws {
    guard let served = await snapshots.serving else { return }
    var hosts = served.snapshot.hostsAwaitingAddress
    var expired: [String] = []
    if served.trial == nil {
      expired = expiredNames(in: served.snapshot)
    } else {
      // A change on trial must not allocate or free addresses, which all nodes share.
      let registered = Set(served.snapshot.services.filter { $0.origin == .registration }.map(\.host))
      hosts = hosts.filter { registered.contains(PortRecord(name: $0)?.host ?? $0) }
    }
    let allocations = cluster.view.control.freeAddresses(for: hosts)
    guard !allocations.isEmpty || !expired.isEmpty, let epoch = await cluster.epoch(of: .discovery) else { return }
    if !allocations.isEmpty { try await allocate(allocations, epoch) }
    if !expired.isEmpty { _ = try await cluster.propose(.freeAddresses(expired, epoch: epoch)) }
  }

  private func expiredNames(in snapshot: MeshSnapshot) -> [String] {
    let control = cluster.view.control
    let abandoned = absentNames.abandoned(in: snapshot, by: control.rights.teamNames) { control.addresses[$0] != nil }
    let names = Set(absentNames.expired(in: snapshot, at: EventLoop.monotonicNow()) + abandoned)
    return Array(names.sorted().filter { control.addresses[$0] != nil }.prefix(ControlLimits.allocationsMax))
  }

  /// Proposes the addresses and waits until they are applied here, or each new registry entry would propose them again.
  private func allocate(_ allocations: [AddressAllocation], _ epoch: RoleEpoch) async throws {
    guard case .applied = try await cluster.propose(.allocateAddresses(allocations, epoch: epoch)) else { return }
    await awaitView(of: cluster, after: .addresses, by: .now + Self.applyTimeout) { view in
      allocations.contains { view.control.addresses[$0.host] != nil }
    }
  }
}
