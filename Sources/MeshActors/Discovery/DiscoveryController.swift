import Cluster
import Consensus
import Membership
import Primitives
import SnapshotModel
import Transport

/// The work of the discovery role: gives services their addresses and watches that all registries agree.
public actor DiscoveryController {
  private let cluster: ClusterRuntime
  private var absentNames = AbsentNames()
  /// Longer than the leader of an overloaded cluster collects such entries.
  private static let applyTimeout: Duration = .seconds(10)
  private let started = ContinuousClock.now

  public init(cluster: ClusterRuntime) { self.cluster = cluster }

  /// Gives every host without an address one, and takes those of forgotten names back. Does nothing unless this node holds the role.
  public func settleAddresses(of snapshot: MeshSnapshot) async throws {
    guard cluster.view.heldRoles.contains(.discovery) else { return absentNames = AbsentNames() }
    let allocations = cluster.view.control.freeAddresses(for: snapshot.hostsAwaitingAddress)
    let control = cluster.view.control
    let abandoned = absentNames.abandoned(in: snapshot, by: control.rights.teamNames) { control.addresses[$0] != nil }
    let expired = Set(absentNames.expired(in: snapshot, at: .zero + started.duration(to: .now)) + abandoned).sorted()
      .filter { control.addresses[$0] != nil }.prefix(ControlLimits.allocationsMax)
    guard !allocations.isEmpty || !expired.isEmpty, let epoch = await cluster.epoch(of: .discovery) else { return }
    if !allocations.isEmpty { try await allocate(allocations, epoch) }
    if !expired.isEmpty { _ = try await cluster.propose(.freeAddresses(Array(expired), epoch: epoch)) }
  }

  /// For a snapshot with a change on trial, which must neither give nor take the addresses that all nodes share.
  public func settleAddresses(ofRegistrationsIn snapshot: MeshSnapshot) async throws {
    let registered = Set(snapshot.services.filter { $0.origin == .registration }.map(\.host))
    let allocations = cluster.view.control.freeAddresses(for: snapshot.hostsAwaitingAddress.filter(registered.contains))
    guard !allocations.isEmpty, let epoch = await cluster.epoch(of: .discovery) else { return }
    try await allocate(allocations, epoch)
  }

  /// Returns when this node has applied it: until then each new row would have the same addresses proposed again.
  private func allocate(_ allocations: [AddressAllocation], _ epoch: RoleEpoch) async throws {
    guard case .applied = try await cluster.propose(.allocateAddresses(allocations, epoch: epoch)) else { return }
    await awaitView(of: cluster, after: .addresses, by: .now + Self.applyTimeout) { view in
      allocations.contains { view.control.addresses[$0.host] != nil }
    }
  }

  /// On the holder of the role: the nodes whose registry has differed from this one's for longer than `gracePeriod`.
  public func nodesOutOfStep(gracePeriod: Duration) async -> [NodeName] {
    guard cluster.view.heldRoles.contains(.discovery) else { return [] }
    return await cluster.nodesWithAnotherRegistry(forOver: gracePeriod)
  }
}
