/// Bounds of what the control state keeps. A command that would pass one changes nothing and says so.
///
/// The bounds of the decoder are part of a command's format: a higher one takes a new kind of command, or the nodes would differ.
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
  /// The same until the log raises it: nodes of earlier versions refuse more, and all nodes have to decide alike.
  static let firstTrustAnchorsMax: Int = 1024
  /// From here on the limit is raised: one renewal of all would reach the first one.
  static let trustAnchorsBeforeRaise: Int = firstTrustAnchorsMax / 2
  /// Anchors of one node: the present one, and during a rotation the next.
  public static let trustAnchorsPerNodeMax = 2
  /// DER bytes of one CA certificate.
  public static let certificateBytesMax = 16 << 10
  /// Nodes admitted to the cluster.
  public static let nodesMax = 10_000
  /// Nodes that are made voters at the same time: each takes the whole state first.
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
  /// Join secrets before the present one whose Secrets can still be opened: years of regular changes.
  public static let formerSecretsMax = 16
  /// Bytes of what is kept of one: two keys, sealed.
  public static let formerSecretBytesMax = 128
  /// Configuration revisions that can be looked at and returned to.
  public static let revisionsMax = 100
  /// Bytes of what they replaced: with the objects themselves a snapshot still fits.
  public static let revisionBytesMax = 8 << 20
  /// Writes of auxiliary records that a watch can resume over: minutes of ten leases that are renewed every 2 s.
  static let auxiliaryWritesMax = 1_000
  /// Bytes of the records that they replaced. The records themselves count towards `objectsBytesMax`.
  static let auxiliaryHistoryBytesMax = 2 << 20
  /// Allocations in one command.
  public static let allocationsMax = 4096
}
