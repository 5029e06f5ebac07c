/// Bounds of membership: who is known, and what members say to each other.
public enum MembershipLimits {
  /// The default for `SWIMConfiguration.membersMax`, including tombstones. Each member takes 64 bytes plus its record, and a
  /// digest of all members must be quick to send.
  public static let membersMax = 4096
  /// The most seeds to contact. One responding seed is enough to learn of all other members.
  public static let seedsMax = 256
  /// Bytes of a textual IP address: 45 for IPv6, and a scope.
  public static let addressBytesMax = 64
  /// Bytes of `region/zone/subzone`: three labels and their separators.
  public static let localityBytesMax = 191
  /// The size of a join secret's fingerprint, which is a SHA-256 hash.
  public static let secretCheckBytesMax = 32
  /// The most members asked to test a node's reachability, enough to tell a local fault from a fault of one other host.
  public static let witnessesMax = 3
  /// Bytes of metadata in a member record: it rides on datagrams.
  public static let metadataBytesMax = 64
  /// Highest incarnation taken from the wire: start times in milliseconds use 41 bits, and raising must never overflow.
  public static let incarnationMax: UInt64 = 1 << 53
  /// The headroom that a node keeps when raising its incarnation above a claim, so that it can always refute again.
  public static let incarnationReserve: UInt64 = 1 << 32
  /// How far a third party's claim may exceed a member's own last incarnation: enough for refutations, but not a restart.
  public static let hearsayIncarnationsAhead: UInt64 = 4096
  /// The largest incarnation jump that counts as refutations by a slow member. A restart adds more: its duration in ms.
  static let refutationsInARow: UInt64 = 16
  /// Bytes of an encoded datagram before sealing: below every path's MTU (IPv6 minimum 1280) with room for headers and tag.
  public static let datagramBytesMax = 1200
  /// Rumors read from one message; a datagram's bytes hold fewer.
  public static let rumorsPerMessageMax = 64
  /// Claims in one `synchronise` message; a larger table is sent as several, each of use by itself.
  public static let claimsPerMessageMax = 256
  /// Bytes of an encoded message on a link: `claimsPerMessageMax` claims of the largest form.
  public static let streamBytesMax = 128 * 1024
  /// Probes in flight at once: the regular one, verifications of suspicions, and those after a link went down.
  public static let probesMax = 64
  /// Indirect probes carried out for others at once; more are refused with a negative acknowledgement.
  public static let relaysMax = 128
  /// The minimum gap between refutations or member syncs that worker nodes trigger. It is short enough that a worker gets its
  /// response within the minimum suspicion timeout.
  static let hintGap: Duration = .milliseconds(500)
  /// The interval between probe rounds that ping every member, even one that was just heard. Raft's heartbeats cannot replace these
  /// pings, because they neither carry the registry's digest nor show that UDP works.
  static let fullRoundInterval: Duration = .seconds(1)
  /// Without any datagram for this long, UDP counts as blocked: every full round brings answers.
  static let deafness: Duration = .seconds(2)
  /// The largest cluster in which all nodes can afford to probe often and to verify a suspicion immediately.
  static let smallClusterMax: Int = 32
  /// Time in which a member that has come or come back catches up with a large cluster.
  static let settlingTime: Duration = .seconds(10)
  /// The most accusers recorded for one suspicion. Further ones would have no effect.
  public static let accusersMax = 16
}
