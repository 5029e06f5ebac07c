/// Limits on the control state. A command that would exceed one changes nothing, and its outcome names the limit.
///
/// The decoder's limits are part of a command's format. Raising one requires a new kind of command, or old and new nodes would diverge.
public enum ControlLimits {
  /// Configuration objects in the control state (security: 10^5 small objects must not stop a cluster).
  public static let objectsMax = 50_000
  /// Canonical bytes of one object; etcd's and Kubernetes' practical bound is 1.5 MiB.
  public static let objectBytesMax = 1 << 20
  /// Bytes of all objects together, so that a snapshot always fits.
  public static let objectsBytesMax = 48 << 20
  /// Puts and deletes in one change set.
  public static let changesMax = 10_000
  /// Bytes of one field of an object key: a DNS name's 253 and a little.
  public static let keyFieldBytesMax = 316
  /// Bytes of an author's name or a reason, kept for audit.
  public static let noteBytesMax = 512
  /// Change-set outcomes remembered to answer duplicates; the oldest are forgotten first.
  public static let outcomesMax = 1024
  /// Certificates in the trust bundle. Nodes that were installed together renew theirs together, and then have two each.
  public static let trustAnchorsMax = 4096
  /// The initial limit until the log raises it. Stored logs were applied under it, and must give the same state again.
  static let firstTrustAnchorsMax: Int = 1024
  /// The count at which the limit is raised, because renewing every CA would then reach the initial limit.
  static let trustAnchorsBeforeRaise: Int = firstTrustAnchorsMax / 2
  /// The most CA certificates per node: the current one, plus the next during a rotation.
  public static let trustAnchorsPerNodeMax = 2
  /// Nodes admitted to the cluster.
  public static let nodesMax = 10_000
  /// The most learners being promoted to voters at once, since each must first receive the full state.
  static let learnersMax = 2
  /// Bytes of a node's address or locality.
  public static let addressBytesMax = 256
  /// Service addresses: the hosts of 240.240.0.0/16 without its first and last.
  public static let serviceAddressesMax = 65_534
  /// Join tokens at once, expired ones included until the next is made.
  public static let tokensMax = 1_024
  /// Nodes that one token may let in.
  public static let tokenUsesMax: UInt32 = 1_000
  /// Gossip keys at once: the present one and the one before.
  public static let gossipKeysMax = 2
  /// The most former join secrets retained for decrypting old Secrets, enough for years of regular rotation.
  public static let formerSecretsMax = 16
  /// The most bytes stored for a former join secret: two encrypted keys.
  public static let formerSecretBytesMax = 128
  /// The number of configuration revisions kept for inspection and rollback.
  public static let revisionsMax = 100
  /// The most bytes of old object versions in the revision history, so that a snapshot still fits.
  public static let revisionBytesMax = 8 << 20
  /// Writes of auxiliary records that a watch can resume over: minutes of ten leases that are renewed every 2 s.
  static let auxiliaryWritesMax = 1_000
  /// The most bytes of old record versions kept for watches. Current records count towards `objectsBytesMax`.
  static let auxiliaryHistoryBytesMax = 2 << 20
  /// Allocations in one command.
  public static let allocationsMax = 4096
}
