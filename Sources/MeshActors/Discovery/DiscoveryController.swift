import Cluster
import Consensus
import Membership
import Primitives
import SnapshotModel
import Transport

/// The work of the discovery role: gives services their addresses and watches that all registries agree.
public actor DiscoveryController {
  private let cluster: ClusterRuntime
  private let system: SocketActorSystem
  /// Since when each node's registry has differed from this one's.
  private var differingSince: [NodeName: ContinuousClock.Instant] = [:]
  private var absentNames = AbsentNames()
  private let started = ContinuousClock.now

  public init(cluster: ClusterRuntime, system: SocketActorSystem) {
    self.cluster = cluster
    self.system = system
  }

  /// Gives every host without an address one, and takes those of forgotten names back. Does nothing unless this node holds the role.
  public func settleAddresses(of snapshot: MeshSnapshot) async throws {
    guard cluster.view.heldRoles.contains(.discovery) else { return absentNames = AbsentNames() }
    let allocations = cluster.view.control.freeAddresses(for: snapshot.hostsAwaitingAddress)
    let control = cluster.view.control
    let abandoned = absentNames.abandoned(in: snapshot, by: control.rights.teamNames) { control.addresses[$0] != nil }
    let expired = Set(absentNames.expired(in: snapshot, at: .zero + started.duration(to: .now)) + abandoned).sorted()
      .filter { control.addresses[$0] != nil }.prefix(ControlLimits.allocationsMax)
    guard !allocations.isEmpty || !expired.isEmpty, let epoch = await cluster.epoch(of: .discovery) else { return }
    if !allocations.isEmpty { _ = try await cluster.propose(.allocateAddresses(allocations, epoch: epoch)) }
    if !expired.isEmpty { _ = try await cluster.propose(.freeAddresses(Array(expired), epoch: epoch)) }
  }

  /// For a snapshot with a change on trial, which must neither give nor take the addresses that all nodes share.
  public func settleAddresses(ofRegistrationsIn snapshot: MeshSnapshot) async throws {
    let registered = Set(snapshot.services.filter { $0.origin == .registration }.map(\.host))
    let allocations = cluster.view.control.freeAddresses(for: snapshot.hostsAwaitingAddress.filter(registered.contains))
    guard !allocations.isEmpty, let epoch = await cluster.epoch(of: .discovery) else { return }
    _ = try await cluster.propose(.allocateAddresses(allocations, epoch: epoch))
  }

  /// Asks every live node for its digest and returns those that have differed for longer than `gracePeriod`.
  public func nodesOutOfStep(gracePeriod: Duration) async -> [NodeName] {
    guard await cluster.epoch(of: .discovery) != nil else { return [] }
    let own = cluster.view.registry.digestHash
    var lagging: [NodeName] = []
    let alive = Set(cluster.view.aliveNodes)
    differingSince = differingSince.filter { alive.contains($0.key) }
    for node in cluster.view.aliveNodes where node != cluster.local.name {
      let digest = try? await RemoteCall.with(timeout: .seconds(2)) {
        try await DiscoveryActor.on(node, using: system).registryDigest()
      }
      guard let digest, digest != own else {
        differingSince[node] = nil
        continue
      }
      let since = differingSince[node] ?? .now
      differingSince[node] = since
      if since.duration(to: .now) > gracePeriod { lagging.append(node) }
    }
    return lagging
  }
}
