/// Counts of rejected gossip, by reason.
public struct GossipRefusals: Hashable, Sendable {
  /// Datagrams that were encrypted with an unknown or retired key, or altered in transit.
  public var strangers: UInt64 = 0
  /// Datagrams that had already been received.
  public var replays: UInt64 = 0
  /// Datagrams that were decrypted but that this version could not decode.
  public var unreadable: UInt64 = 0
  /// Membership claims that no correctly working member would make.
  public var claims: UInt64 = 0

  public init() {}
}
