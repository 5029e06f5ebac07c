import Membership
import MeshActors
import MeshCompiler
import Primitives
import SnapshotModel
import Synchronization

/// Tells the followers of containers what the policies forbid, also for containers that do not run.
package final class RestrictionWatchers: SnapshotSubscriber {
  private struct Watcher {
    let workloads: [WorkloadRecord]
    let tell: @Sendable ([Restriction]) -> Void
    var told: [Restriction]?
  }

  private let watchers: Mutex<[UInt64: Watcher]> = Mutex([:])
  private let lastID: Atomic<UInt64> = Atomic(0)

  /// Tells the workloads' restrictions, and then each change, until the task is cancelled.
  func watch(_ workloads: [WorkloadRecord], in snapshots: SnapshotPublisher, tell: @escaping @Sendable ([Restriction]) -> Void)
    async
  {
    let id: UInt64 = lastID.add(1, ordering: .relaxed).newValue
    watchers.withLock { $0[id] = Watcher(workloads: workloads, tell: tell) }
    await snapshots.refresh()
    while !Task.isCancelled { try? await Task.sleep(for: .seconds(3600)) }
    watchers.withLock { $0[id] = nil }
  }

  /// The node may be killed as soon as `apply --wait` has returned, so a change is sent before its revision counts as served.
  package nonisolated(nonsending) func willAnnounce(
    _ served: inout ServedSnapshot, _ round: SnapshotRound, _ compiler: SnapshotCompiler
  ) async {
    guard served.hasClusterState else { return }
    for (id, watcher) in watchers.withLock({ $0 }) {
      let restrictions: [Restriction] = watcher.workloads.map { compiler.restriction(of: $0) }
      guard restrictions != watcher.told else { continue }
      watchers.withLock { $0[id]?.told = restrictions }
      watcher.tell(restrictions)
    }
  }
}

extension WorkloadRegistration {
  /// A stand-in for the workload, with just enough to find its policies.
  func standIn(on node: NodeName) -> WorkloadRecord {
    let entry = WorkloadRegistryEntry(
      name: name, namespace: namespace, service: service, serviceAccount: serviceAccount, labels: labels, address: "",
      ports: ports, locality: "", weight: weight, health: .leaving, isGateway: isGateway, createdAtMilliseconds: 0)
    var record = WorkloadRecord(
      node: node, name: name.string, namespace: namespace.string, service: port == nil ? nil : service.string,
      serviceAccount: serviceAccount.string, labels: entry.selectableLabels, address: "", meshAddress: "", meshPort: 0,
      ports: ports.map { WorkloadRecord.Port(name: $0.name, servicePort: $0.servicePort, port: $0.port, protocol: .auto) },
      locality: Locality(parsing: ""), health: .leaving)
    for check in serviceChecks { record.checkedServices[check.service.string] = true }
    return record
  }
}
