import Cluster
import Consensus
import FeatureSupport
import MeshActors
import MeshObjects
import NodeSetup
import Problems
import Proxy
import SnapshotModel

extension NodeRuntime {
  /// All problems of this node, starting with the reasons why it is not ready.
  nonisolated var problems: [Problem] {
    get async {
      var all = await readinessProblems
      for component in components.all { all += await component.problems() }
      // Drop problems about the placeholder for a forbidden file. The object's own finding names the real file.
      return all.filter { !$0.text.contains(HostUse.closedFile) }
    }
  }

  /// This node's part of what `top`, the dashboard and `mesh_problems` show for the whole mesh.
  nonisolated var reportedProblems: [Problem] {
    get async {
      let isReporter = isReporter
      return await problems.filter { $0.isReported(byReporter: isReporter) }
    }
  }

  /// Whether this node reports the problems that all nodes see. That needs no quorum, unlike a role.
  nonisolated var isReporter: Bool {
    let view = cluster.view
    guard !cluster.isWorker else { return false }
    let reporter = view.aliveNodes.first(where: view.isControlNode) ?? node.name
    return reporter == node.name
  }

  var reasonsNotReady: [String] { get async { await readinessProblems.map(\.text) } }

  /// Independent of the components, since a health check must not wait for them or for any actor that uses the disk.
  private var readinessProblems: [Problem] {
    get async {
      func starting(_ text: String) -> Problem { Problem(.starting, text, scope: .local) }
      if isStopping { return [Problem(.stopping, "the node is stopping", scope: .local)] }
      if isResuming { return [starting("the node waits for its workloads to register again")] }
      var problems = (snapshots.crashWatch?.reasonsNotReady ?? []).map { Problem(.compilerFailure, $0) }
      if await proxy.isStalled() { problems.append(Problem(.proxyStalled, "a thread of the proxy stands still")) }
      if proxy.isOutOfFiles {
        problems.append(Problem(.outOfFiles, OpenFiles.shortage, severity: .notReady))
      }
      guard let serving = await snapshots.serving else { return problems + [starting("the proxy has no snapshot yet")] }
      let view = cluster.view
      if !serving.hasClusterState {
        problems.append(starting("no configuration is known yet, so this node carries no calls"))
      }
      problems += serving.listeners.filter(\.listener.decidesReadiness).compactMap(\.error).map {
        Problem(.portInUse, "a listener could not be opened: \($0)")
      }
      if let reason = view.apart { problems.append(Problem(.notAMember, reason)) }
      return problems + (await certificateFaults(in: serving))
    }
  }
}
