import Primitives

/// One message between members. `ping` to `gossip` fit a datagram; all may travel on a link.
public struct SWIMMessage: Hashable, Sendable {
  /// Who wrote it. On a link it must be the link's authenticated peer.
  public var sender: NodeName
  /// The sender's `Registry.digestHash`, so that differences show within one probe.
  public var registryDigest: UInt64
  public var body: Body
  /// Piggybacked news.
  public var rumors: [Rumor]

  public init(sender: NodeName, registryDigest: UInt64, body: Body, rumors: [Rumor] = []) {
    self.sender = sender
    self.registryDigest = registryDigest
    self.body = body
    self.rumors = rumors
  }

  public enum Body: Hashable, Sendable {
    /// A ping that only `target` may acknowledge, because another node may have taken over the address.
    case ping(sequence: UInt32, target: NodeName)
    /// Ping `target` for me.
    case pingRequest(sequence: UInt32, target: NodeName)
    case acknowledgement(sequence: UInt32)
    /// The sender is healthy, but the target of a `pingRequest` did not respond to it (Lifeguard's nack).
    case negativeAcknowledgement(sequence: UInt32)
    /// Rumors only.
    case gossip
    /// The sender's own record. The receiver replies with its own if `wantsReply` is set.
    case introduction(MemberRecord, wantsReply: Bool)
    /// All or part of the sender's member table. The receiver replies with its own if `wantsReply` is set.
    case synchronisation([Claim], wantsReply: Bool)
  }

  /// A member and its state, as the sender sees it.
  public struct Claim: Hashable, Sendable {
    public var record: MemberRecord
    public var state: MemberState

    public init(record: MemberRecord, state: MemberState) {
      self.record = record
      self.state = state
    }
  }
}

/// News about one member, spread by gossip.
public enum Rumor: Hashable, Sendable {
  case alive(MemberRecord)
  case suspect(NodeName, incarnation: UInt64, accuser: NodeName)
  case dead(NodeName, incarnation: UInt64, accuser: NodeName)
  case left(NodeName, incarnation: UInt64)

  /// Whom it is about.
  public var subject: NodeName {
    switch self {
    case .alive(let record): record.name
    case .suspect(let name, _, _), .dead(let name, _, _), .left(let name, _): name
    }
  }
}
