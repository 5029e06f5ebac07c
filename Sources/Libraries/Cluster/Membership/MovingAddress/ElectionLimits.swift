/// Times and sizes of the election of a moving address's holder.
public enum ElectionLimits {
  /// The kernel removes an address that was not renewed for so long. It counts in seconds, and one would end with a single late renewal.
  public static let life: Duration = .seconds(2)
  public static let renewal: Duration = .milliseconds(500)
  /// The life while one process replaces another: longer than a restart waits for its workloads.
  public static let lifeInReload: Duration = .seconds(10)
  /// Unanswered probes after which an address is free, and the time that each has.
  static let probes: Int = 3
  static let probeGap: Duration = .milliseconds(50)
  /// A suspect holder keeps the address for as long as gossip forgives a stall, even if the link is silent.
  static let suspicion: Duration = SWIMConfiguration().suspicionMin
  /// Whoever still answers by then is no killed or frozen holder, and is asked less often.
  static let conflictTimeout: Duration = .seconds(4)
  /// A peer that sends `probes` probes within this time wants the address.
  static let insistence: Duration = .seconds(2)
  /// Between two probes of a stranded node. It is longer than `insistence`.
  static let strandedPause: Duration = .seconds(5)
  /// After the first announcement, for neighbours that have missed it.
  static let announcementDelays: [Duration] = [.seconds(1), .seconds(5)]
  /// Between two announcements against another node, and against a stranger, who may respond in kind (RFC 5227 2.4).
  static let defenceGap: Duration = .milliseconds(200)
  static let strangerDefenceGap: Duration = .seconds(10)
  /// A stranger that was silent for so long is no longer reported.
  static let strangerMemory: Duration = .seconds(30)
  /// A holder goes on probing after an absent node has returned: that node's row may come later than its gossip.
  static let watchAfterReturn: Duration = .seconds(10)
  /// After a longer pause, a node's knowledge of the link and of a handover is too old to act on.
  static let stall: Duration = .seconds(1)
  /// Where no link can be asked, a new address waits so long for the rows of the other candidates.
  static let gathering: Duration = .milliseconds(500)
  /// Moving addresses of a cluster, and bytes of the problem of each: together they fit one row.
  public static let addressesMax: Int = 64
  static let problemBytesMax: Int = 150
  static let claimMax: UInt64 = 1 << 62
}
