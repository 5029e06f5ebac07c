import Primitives
import SnapshotModel
import Testing
import Traffic

/// What `explain` says of endpoints, and what requests do.
@Test func `a request is explained as refused exactly when no endpoint is chosen for it`() throws {
  let healths: [EndpointHealth] = [.healthy, .unhealthy, .starting, .leaving, .unreachable]
  for first in healths {
    for second in healths {
      let target = cluster([endpoint(1, health: first), endpoint(2, health: second)])
      let settings = SnapshotSettings(cluster: "test", localNode: try NodeName("n1"))
      let snapshot = MeshSnapshot(
        revision: 1, registryVersion: 1, settings: settings, services: [], clusters: [target], workloads: [], outbound: [],
        localWorkloads: [], gateways: [])
      let explanation = Explanation(
        TestRequest(), RequestContext(port: 80), in: table([(["reviews"], [route("all")])]), snapshot)
      let balancer = LoadBalancer(target, LoadTable([target], now: .zero).entry(0, of: target))
      var random = SeededGenerator(seed: 1)
      let pick = balancer.pick(PickRequest(), now: .seconds(1), random: &random)
      #expect((explanation.verdict.status == 503) == (pick == .none), "\(first), \(second)")
      let isOutOfSight = explanation.verdict.sentence.hasSuffix("in sight")
      #expect(isOutOfSight == ([first, second].contains(.unreachable) && ![first, second].contains(.healthy)))
    }
  }
}
