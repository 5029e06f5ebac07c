import Cluster
import Consensus
import FeatureSupport
import NodeSetup

/// Commits the cluster file's `"hardened": true` to Raft only once, so that it does not override `harden --undo`.
struct InitialHardening {
  let file: ClusterFile
  let storage: NodeStorage

  var isDue: Bool { file.beginsHardened && (try? storage.value(StoredFact.hardened)) == nil }

  func run(in cluster: ClusterRuntime) async {
    guard isDue else { return }
    await Reconciler().run {
      guard await commit(in: cluster) else { return .poll(.milliseconds(250)) }
      storage.set(StoredFact.hardened, [1])
      return .done
    }
  }

  private func commit(in cluster: ClusterRuntime) async -> Bool {
    let view = cluster.view
    guard view.raft.leader != nil, view.isTrusted(cluster.local.name), !view.control.rights.isWorker(cluster.local.name)
    else { return false }
    switch try? await cluster.propose(.changeRights(.harden(true))) {
    case .applied?, .unchanged?: return true
    default: return false
    }
  }
}
