import Cluster
import Consensus
import MeshCompiler
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization

/// Restricts each snapshot to the host resources that objects, teams and local users may use.
package final class Confinement: SnapshotInput {
  private let cluster: ClusterRuntime
  private let stored: Mutex<ConfinedFeed>
  private let migration = Mutex(MigratedPermissions.Cache())

  package init(_ grants: HostGrants, cluster: ClusterRuntime) {
    self.cluster = cluster
    stored = Mutex(ConfinedFeed(grants))
  }

  package var feed: ConfinedFeed { stored.withLock { $0 } }

  package var migratedGuards: MigratedGuards { migration.withLock { $0.guards } }

  package func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler) {
    let control = round.control
    let migrated: Set<HostPermission> = migration.withLock { $0.permissions(in: control) }
    round.objects = stored.withLock { $0.confine(round.objects, migrated: migrated, teams: control.rights.teamNames) }
    compiler.use(guardsOfAllHosts: migratedGuards.candidates)
    round.findings += feed.findings
    HostRoots.inForce = feed.rules.roots
  }

  package func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    state.confinement = feed.rules
    state.filterMemoryShares = compiler.quotaFactors.mapValues { $0 * FilterMemory.teamBytes }
    var workloads: [String: PortUsers.Workload] = [:]
    for (key, users) in round.workloads.users {
      let isCaptured = round.workloads.hostCaptures[key] != nil
      workloads["\(key)@\(cluster.local.name)"] = PortUsers.Workload(users: users.ofPorts, isCaptured: isCaptured)
    }
    state.portUsers = PortUsers(workloads, denied: cluster.denied)
  }
}
