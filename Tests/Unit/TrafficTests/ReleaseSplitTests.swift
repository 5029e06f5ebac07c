import Primitives
import SnapshotModel
import Testing
import Traffic

@Suite struct ReleaseSplitTests {
  /// The first endpoint is the canary's.
  private func balancer(
    _ weight: Int, _ algorithm: LoadBalancerPolicy.Algorithm, unhealthy: Set<Int> = []
  ) -> LoadBalancer {
    var split = cluster((1...4).map { endpoint(UInt64($0)) }, algorithm)
    for index in split.endpoints.indices {
      split.endpoints[index].side = index == 0 ? .canary : .primary
      if unhealthy.contains(index) { split.endpoints[index].health = .unhealthy }
    }
    split.release = ReleaseSplit(weight: weight, canaryName: "v2", slowAfter: nil, counts: ReleaseCounts())
    return LoadBalancer(split, now: .zero)
  }

  private func canaryPicks(_ balancer: LoadBalancer, tried: [UInt64] = []) -> Int {
    var random = SeededGenerator(seed: 1)
    return (0..<10_000).count { _ in
      guard case .endpoint(let ticket) = balancer.pick(PickRequest(tried: tried), now: .zero, random: &random) else {
        return false
      }
      return ticket.index == 0
    }
  }

  @Test(arguments: [LoadBalancerPolicy.Algorithm.leastRequest, .roundRobin, .random])
  func `the canary gets its weight, however many endpoints the sides have`(algorithm: LoadBalancerPolicy.Algorithm) {
    for weight in [1, 10, 90] {
      #expect(isPlausible(canaryPicks(balancer(weight, algorithm)), of: 10_000, p: Double(weight) / 100))
    }
  }

  @Test func `a side without a healthy endpoint gets nothing, and a retry avoids the canary that has failed`() {
    #expect(canaryPicks(balancer(50, .random, unhealthy: [0])) == 0)
    #expect(canaryPicks(balancer(10, .random, unhealthy: [1, 2, 3])) == 10_000)
    #expect(canaryPicks(balancer(50, .random), tried: [1]) == 0)
  }
}
