/// Bounds of membership: who is known, and what members say to each other.
public enum MembershipLimits {
  /// Members known at once, tombstones included, unless `SWIMConfiguration.membersMax` says otherwise: 64 bytes each, besides the
  /// records, and one digest of all has to pass in a moment.
  public static let membersMax = 4096
  /// Seeds that are knocked at: one that answers tells of all other members.
  public static let seedsMax = 256
  /// Bytes of a textual IP address: 45 for IPv6, and a scope.
  public static let addressBytesMax = 64
  /// Bytes of `region/zone/subzone`: three labels and their separators.
  public static let localityBytesMax = 191
  /// Bytes that tell one join secret from another: a SHA-256.
  public static let secretCheckBytesMax = 32
  /// Members that a node asks to connect to it: enough to tell its own trouble from that of one other host.
  public static let witnessesMax = 3
  /// Bytes of metadata in a member record: it rides on datagrams.
  public static let metadataBytesMax = 64
  /// Highest incarnation taken from the wire: start times in milliseconds use 41 bits, and raising must never overflow.
  public static let incarnationMax: UInt64 = 1 << 53
  /// Incarnations an owner always keeps free above a claim it follows, so that it can go on refuting.
  public static let incarnationReserve: UInt64 = 1 << 32
  /// How far above the incarnation heard from its owner a third party's claim may be: many refutations, not a restart.
  public static let hearsayIncarnationsAhead: UInt64 = 4096
  /// Incarnations by which a member comes back that was only slow: fewer than the milliseconds that a restart takes.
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
  /// Between two refutations, or two exchanges of tables, that worker nodes cause: a worker that waits for one still has it before its
  /// shortest suspicion ends.
  static let hintGap: Duration = .milliseconds(500)
  /// Without any datagram for this long, UDP counts as blocked: a node gets at least five a second.
  static let deafness: Duration = .seconds(2)
  /// Members up to which all nodes can afford to probe often, and to verify a suspicion at once.
  static let smallClusterMax: Int = 32
  /// Time in which a member that has come or come back catches up with a large cluster.
  static let settlingTime: Duration = .seconds(10)
  /// Accusers remembered for a suspicion: more change nothing.
  public static let accusersMax = 16
}
