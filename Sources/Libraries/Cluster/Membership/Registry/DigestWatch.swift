import Primitives

/// Finds the nodes whose registry stays different from this one's, by the digests that their gossip carries.
public struct DigestWatch: Hashable, Sendable {
  /// Differences are ignored for this long, because registry updates may still be in flight.
  private static let settlingTime: Duration = .seconds(2)

  private var own: UInt64 = 0
  private var changedAt: Instant = .zero
  /// For each node, the period over which its digests have continuously differed from ours.
  private var differing: [NodeName: ClosedRange<Instant>] = [:]

  public init() {}

  public mutating func changed(to digest: UInt64, at now: Instant) {
    own = digest
    changedAt = now
  }

  public mutating func heard(_ digest: UInt64, from node: NodeName, at now: Instant) {
    guard digest != own else { return forget(node) }
    guard now - changedAt >= Self.settlingTime, differing[node] != nil || differing.count < MembershipLimits.membersMax else {
      return
    }
    differing[node] = (differing[node]?.lowerBound ?? now)...now
  }

  public mutating func forget(_ node: NodeName) { differing[node] = nil }

  /// Sorted.
  public func nodes(differingForOver time: Duration) -> [NodeName] {
    differing.filter { $0.value.upperBound - $0.value.lowerBound > time }.keys.sorted()
  }
}
