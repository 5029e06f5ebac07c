import Cluster
import Consensus
import MeshActors
import MeshObjects
import Networking
import Primitives
import Proxy

/// This node's part of the problems in `top` and the dashboard. They gather those of all nodes, so only one node tells of each.
struct NodeProblems: Sendable {
  let cluster: ClusterRuntime
  let snapshots: SnapshotPublisher
  let firstConfiguration: FirstConfiguration
  let clock: WallClock

  func all() async -> [String] {
    guard let serving = await snapshots.serving else { return ofAddresses }
    let ofGateways = serving.gatewayProblems + serving.unservedListeners.map { "\($0.object): \($0.reason)" }
    return await ofFirstConfiguration() + ofAddresses + ofSites + ofGateways + serving.listenerFailures
  }

  private func ofFirstConfiguration() async -> [String] {
    guard let problem = await firstConfiguration.problem else { return [] }
    let view = cluster.view
    return (view.control.roles[.configuration].holder ?? view.aliveNodes.min()) == cluster.local.name ? [problem] : []
  }

  private var ofAddresses: [String] {
    let view: ClusterView = cluster.view
    return snapshots.movingAddresses.holdings(in: view).filter { holding in
      holding.problem != nil
        && (holding.holder ?? holding.standby.first ?? view.aliveNodes.min()?.string) == cluster.local.name.string
    }.map(\.text)
  }

  private var ofSites: [String] {
    let problems: [String] = snapshots.sites.current.problems(atMilliseconds: clock.milliseconds())
    let view: ClusterView = cluster.view
    return problems.isEmpty || view.aliveNodes.filter(view.isControlNode).min() == cluster.local.name ? problems : []
  }
}

extension SnapshotPublisher.Serving {
  /// The listeners that keep this node from being ready. Earlier versions left UDP listeners closed, so another program may have such a
  /// port, and an upgrade must not stop at that.
  var listenerFailures: [String] {
    listeners.filter { !$0.listener.isUDP }.compactMap(\.error).map { "a listener could not be opened: \($0)" }
  }
}
