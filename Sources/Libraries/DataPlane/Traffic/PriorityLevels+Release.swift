import Primitives
import SnapshotModel

extension PriorityLevels {
  /// Builds levels for a release's primary and canary, each with its share of the load, so that picking needs no extra step. If
  /// one side has no usable endpoint, the other side gets its share.
  ///
  /// The canary's levels come first, so that a hash that selects the canary still selects it after the canary's weight has
  /// grown.
  init(
    _ endpoints: [Endpoint], _ hosts: [SharedHost], canaryWeight: Int, minHealthPercent: Int,
    warmup: LoadBalancerPolicy.Warmup?, at now: Instant
  ) {
    func only(_ isTaken: (Endpoint) -> Bool) -> [Endpoint] {
      endpoints.map { endpoint in
        var masked = endpoint
        if !isTaken(endpoint) { masked.health = .leaving }
        return masked
      }
    }
    self.init(only { $0.side != .canary }, hosts, minHealthPercent: minHealthPercent, warmup: warmup, at: now)
    let canary = PriorityLevels(
      only { $0.side == .canary && $0.health == .healthy }, hosts, minHealthPercent: 0, warmup: warmup, at: now)
    validUntil = min(validUntil, canary.validUntil)
    let weight = if canary.levels.isEmpty { 0 } else if levels.isEmpty { 100 } else { canaryWeight }
    levels = Self.scaled(canary.levels, to: weight) + Self.scaled(levels, to: 100 - weight)
  }

  private static func scaled(_ levels: [Level], to percent: Int) -> [Level] {
    var levels = levels
    for index in levels.indices { levels[index].share = levels[index].share * percent / 100 }
    let rest = percent - levels.reduce(0) { $0 + $1.share }
    if !levels.isEmpty { levels[0].share += rest }
    return levels
  }
}
