import Cluster
import Consensus

/// Puts `"hardened": true` of the cluster file into the log once, so that `harden --undo` lasts.
struct InitialHardening {
  let file: ClusterFile
  let storage: NodeStorage

  var isDue: Bool { file.beginsHardened && (try? storage.value(StoredFact.hardened)) == nil }

  func run(in cluster: ClusterRuntime) async {
    guard isDue else { return }
    while !Task.isCancelled {
      if await commit(in: cluster) { return storage.set(StoredFact.hardened, [1]) }
      try? await Task.sleep(for: .milliseconds(250))
    }
  }

  private func commit(in cluster: ClusterRuntime) async -> Bool {
    let view = cluster.view
    guard view.raft.leader != nil, view.isTrusted(cluster.local.name), !view.control.rights.isWorker(cluster.local.name),
      view.nodes(belowCommandVersion: Rights.commandVersion).isEmpty
    else { return false }
    switch try? await cluster.propose(.changeRights(.harden(true))) {
    case .applied?, .unchanged?: return true
    default: return false
    }
  }
}
