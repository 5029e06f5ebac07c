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

  package struct Settlement: Sendable {
    /// The hosts for which the range has no address left.
    package var hostsWithoutAddress: [String] = []
    /// The times of absence that are to be stored.
    package var records: AuxiliaryChange?
  }

  /// Allocates an address to every host that lacks one, and frees the addresses of forgotten names.
  ///
  /// - Parameter now: in seconds since 1970.
  package nonisolated func settleAddresses(at now: Int64) async throws -> Settlement {
    try await whenLocal { try await $0.settle(at: now) } ?? Settlement()
  }

  /// Forgets the times of absence, since other holders of the role will change them.
  package nonisolated func resign() async { await whenLocal { $0.absentNames = AbsentNames() } }

  private func settle(at now: Int64) async throws -> Settlement {
    var settlement = Settlement()
    guard let served = await snapshots.serving else { return settlement }
    let control = cluster.view.control
    var hosts = served.snapshot.hostsAwaitingAddress
    var expired: [String] = []
    if served.trial == nil {
      expired = expiredNames(in: served.snapshot, control, at: now)
      settlement.records = absentNames.takeTimesToStore().flatMap { AbsenceRecords(control).change(to: $0) }
    } else {
      // A change on trial must not allocate or free addresses, which all nodes share.
      let registered = Set(served.snapshot.services.filter { $0.origin == .registration }.map(\.host))
      hosts = hosts.filter { registered.contains(PortRecord(name: $0)?.host ?? $0) }
    }
    if control.addresses.count >= ControlLimits.serviceAddressesMax {
      settlement.hostsWithoutAddress = hosts.filter { control.addresses[$0] == nil && PortRecord(name: $0) == nil }
    }
    if !settlement.hostsWithoutAddress.isEmpty, served.trial == nil {
      expired += AbsentNames.ofDeletedEntries(among: control.addresses.lazy.map(\.key), in: served.snapshot)
    }
    expired = Array(expired.removingRepeats().prefix(ControlLimits.allocationsMax))
    let allocations = control.freeAddresses(for: hosts)
    guard !allocations.isEmpty || !expired.isEmpty, let epoch = await cluster.epoch(of: .discovery) else { return settlement }
    if !allocations.isEmpty { try await allocate(allocations, epoch) }
    if !expired.isEmpty { _ = try await cluster.propose(.freeAddresses(expired, epoch: epoch)) }
    return settlement
  }

  private func expiredNames(in snapshot: MeshSnapshot, _ control: ControlState, at now: Int64) -> [String] {
    absentNames.expired(
      in: snapshot, teams: control.rights.teamNames, at: now, stored: { AbsenceRecords(control).times },
      hasAddress: { control.addresses[$0] != nil })
  }

  /// Proposes the addresses and waits until they are applied here, or each new registry entry would propose them again.
  private func allocate(_ allocations: [AddressAllocation], _ epoch: RoleEpoch) async throws {
    guard case .applied = try await cluster.propose(.allocateAddresses(allocations, epoch: epoch)) else { return }
    await awaitView(of: cluster, after: .addresses, by: .now + Self.applyTimeout) { view in
      allocations.contains { view.control.addresses[$0.host] != nil }
    }
  }
}
