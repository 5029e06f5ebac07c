/// The timing of the failure detector. The defaults suit 2–1,000 nodes on one site; each property describes its trade-off.
///
/// After a node dies, it takes about one interval between probes until some member probes it. All members declare the node dead
/// about `probeInterval + suspicionMin` after that. A node that only stalls is not declared dead if the stall is shorter than
/// `probeInterval + suspicionMin`, less one round trip for its refutation.
public struct SWIMConfiguration: Hashable, Sendable {
  /// Time between two regular probes and time one probe has in all, before scaling by local health.
  /// Shorter detects sooner and sends more; clusters of up to 32 nodes probe twice as often, those above 64 half as often.
  public var probeInterval: Duration = .milliseconds(200)
  /// Time for the direct answer, after which others are asked to probe and the link is tried. Well above a LAN round trip.
  public var probeTimeout: Duration = .milliseconds(100)
  /// Members asked to probe for us (SWIM §4.1: k = 3 makes a false suspicion by loss a product of four failures).
  public var indirectProbes = 3
  /// The suspicion timeout with all confirmations. Plus `probeInterval`, it exceeds 900 ms, the longest stall to tolerate.
  public var suspicionMin: Duration = .milliseconds(850)
  /// Longest suspicion, without confirmations, in multiples of the shortest (Lifeguard β; memberlist uses 6).
  public var suspicionMaxFactor = 6
  /// Independent confirmations that bring a suspicion to its shortest (Lifeguard K; at most 3).
  public var confirmations = 3
  /// The highest local health score. Intervals are multiplied by the score plus one (Lifeguard S = 8).
  public var awarenessMax = 7
  /// The interval between gossip rounds while rumours are queued. The first round is sent immediately.
  public var gossipInterval: Duration = .milliseconds(100)
  /// Members told in one gossip round.
  public var gossipFanout = 3
  /// Retransmissions of a rumor in multiples of ⌈log10(n + 1)⌉ (SWIM §4.1 λ).
  public var retransmitFactor = 4
  /// The members notified directly when this node refutes or leaves, besides gossip. In a small cluster that is all of them.
  public var announceFanout = 32
  /// Time between two full exchanges with a random member; doubled for each doubling above 32 members.
  public var synchroniseInterval: Duration = .seconds(10)
  /// Time between two attempts to reach a dead member or a seed that is not a member.
  public var knockInterval: Duration = .seconds(1)
  /// How long a dead or left member is kept as a tombstone. After that, it is contacted only if it is a seed.
  public var tombstoneLife: Duration = .seconds(86_400)
  /// A timer this late means that this node was stalled, so it extends other members' deadlines by the lost time.
  public var stallTolerance: Duration = .milliseconds(100)
  /// Direct contact with a member within this time outweighs a third party's accusation.
  public var evidenceWindow: Duration = .milliseconds(300)
  /// The longest that a leaving node keeps gossiping its departure before `leaveCompleted`.
  public var leaveTimeout: Duration = .milliseconds(1000)
  /// Members known at once, tombstones included; beyond it the oldest tombstone goes, then newcomers are refused.
  public var membersMax = MembershipLimits.membersMax

  public init() {}
}
