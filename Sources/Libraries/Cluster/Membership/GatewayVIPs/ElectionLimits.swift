/// Timings and limits for electing the holder of a gateway VIP.
public enum ElectionLimits {
  /// The kernel removes a VIP that is not renewed within this time. It counts whole seconds, and one second would not survive a
  /// single late renewal.
  public static let life: Duration = .seconds(2)
  public static let renewal: Duration = .milliseconds(500)
  /// The VIP's lifetime in the kernel during a reload. It exceeds the time that a new process waits for its workloads.
  public static let lifeInReload: Duration = .seconds(10)
  /// The number of unanswered probes after which a VIP counts as free, and the timeout of each probe.
  static let probes: Int = 3
  static let probeGap: Duration = .milliseconds(50)
  /// A suspected holder keeps its VIP for SWIM's minimum suspicion time, even if it responds to no probes.
  static let suspicion: Duration = SWIMConfiguration().suspicionMin
  /// A host still answering for the VIP after this time is not a killed or frozen former holder, so it is probed less often.
  static let conflictTimeout: Duration = .seconds(4)
  /// A peer that sends a full series of probes within this time is trying to take over the VIP.
  static let insistence: Duration = .seconds(2)
  /// The pause between probes of a node that is cut off from its peers. It is longer than `insistence`.
  static let strandedPause: Duration = .seconds(5)
  /// When to repeat the first announcement, for neighbours that missed it.
  static let announcementDelays: [Duration] = [.seconds(1), .seconds(5)]
  /// The minimum gaps between defensive announcements against a mesh node and against a foreign host, which may respond in kind
  /// (RFC 5227 2.4).
  static let defenceGap: Duration = .milliseconds(200)
  static let strangerDefenceGap: Duration = .seconds(10)
  /// A conflicting foreign host is no longer reported after being silent for this long.
  static let strangerMemory: Duration = .seconds(30)
  /// How long a holder keeps probing after an absent node returns, whose registry entry may arrive after its gossip.
  static let watchAfterReturn: Duration = .seconds(10)
  /// After the process has stalled for longer than this, its probe results and handover state are too stale to act on.
  static let stall: Duration = .seconds(1)
  /// Where the network cannot be probed, a new VIP waits this long for the other candidates' registry entries.
  static let gathering: Duration = .milliseconds(500)
  /// The most gateway VIPs in a cluster, and the most bytes of each one's problem text. All must fit one registry entry.
  public static let addressesMax: Int = 64
  static let problemBytesMax: Int = 150
  static let claimMax: UInt64 = 1 << 62
}
