import Cluster
import MeshActors
import MeshObjects
import Primitives

extension NodeRuntime {
  func startAddressController() async {
    let surroundings = AddressController.Surroundings(
      hook: file.addressHook.map { file.resolved($0) },
      reasonsNotReady: { [weak self] in await self?.reasonsNotReady ?? [] }, tell: { [log] in log.note($0) },
      acquired: { [ownTraffic, clock = parts.clock, name = node.name] address, claim, reason in
        let event = ClusterEvent.role(address, to: name.string, epoch: claim, because: reason, at: clock.milliseconds())
        Task { await ownTraffic.note([event]) }
      })
    await addressController.start(in: surroundings)
    // The dashboard gathers the problems of all nodes, so only a node that is concerned tells of one.
    await ownTraffic.use(nodeProblems: { [snapshots, cluster, clock = parts.clock, name = node.name.string] in
      let addresses: [String] = snapshots.movingAddresses.holdings(in: cluster.view).filter { holding in
        holding.problem != nil && (holding.holder ?? holding.standby.first ?? cluster.view.aliveNodes.min()?.string) == name
      }.map(\.text)
      var sites: [String] = snapshots.sites.picture.problems(atMilliseconds: clock.milliseconds())
      if !sites.isEmpty, cluster.view.aliveNodes.first(where: cluster.view.isControlNode)?.string != name { sites = [] }
      guard let serving = await snapshots.serving else { return addresses }
      return addresses + sites + serving.gatewayProblems + serving.unservedListeners.map { "\($0.object): \($0.reason)" }
    })
  }
}
