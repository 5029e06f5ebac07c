import Primitives

/// The nodes that the `forget` command waits for: those that still hold a certificate from the CA being removed and were alive at
/// any point of the wait, since a slow node may briefly be declared dead.
public struct RenewalWait {
  private var seenAlive: Set<NodeName> = []

  public init() {}

  public mutating func lagging(toRenew: [NodeName], live: [NodeName]) -> [NodeName] {
    seenAlive.formUnion(live)
    return toRenew.filter(seenAlive.contains)
  }
}
