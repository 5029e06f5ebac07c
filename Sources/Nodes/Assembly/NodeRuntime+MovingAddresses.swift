import Cluster
import MeshActors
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
  }
}
