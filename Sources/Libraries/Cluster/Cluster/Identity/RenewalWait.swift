import Primitives

/// The nodes for which `forget` waits: those that still have a certificate of the leaving CA, and were alive at some time of the wait.
/// The slowest node is the one most likely to be called dead for a moment.
public struct RenewalWait {
  private var seenAlive: Set<NodeName> = []

  public init() {}

  public mutating func lagging(toRenew: [NodeName], live: [NodeName]) -> [NodeName] {
    seenAlive.formUnion(live)
    return toRenew.filter(seenAlive.contains)
  }
}
