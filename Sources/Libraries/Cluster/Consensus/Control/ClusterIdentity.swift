import Primitives

/// What tells this cluster from every other one, and its join secret from a wrong one.
public struct ClusterIdentity: Hashable, Sendable {
  public let id: ClusterID
  public internal(set) var secret: SecretMark

  public init(id: ClusterID, secret: SecretMark) {
    self.id = id
    self.secret = secret
  }
}

/// What the log knows of the join secret: enough to tell it from others, and nothing to guess it from.
public struct SecretMark: Hashable, Sendable {
  public static let checkBytes = 32

  /// Derived one way from the key that Secrets are sealed with.
  public let check: [UInt8]
  /// What was derived from the secrets before this one, newest first, each sealed with the key of the one after it.
  public let former: [[UInt8]]

  public init(check: [UInt8], former: [[UInt8]] = []) {
    self.check = check
    self.former = Array(former.prefix(ControlLimits.formerSecretsMax))
  }

  /// The mark of the next secret.
  func followed(by change: SecretChange) -> SecretMark {
    SecretMark(check: change.check, former: [change.former] + former)
  }
}

/// Another join secret takes the place of the present one.
public struct SecretChange: Hashable, Sendable {
  /// The check of the secret that it follows: of two changes at a time one counts.
  public let from: [UInt8]
  public let check: [UInt8]
  /// What was derived from the former secret, sealed with the new one's key.
  public let former: [UInt8]

  public init(from: [UInt8], check: [UInt8], former: [UInt8]) {
    self.from = from
    self.check = check
    self.former = former
  }
}

extension ControlState {
  /// The newest commands and snapshots that this version understands: 2 since clusters have an identity, 3 since auxiliary
  /// records, 4 since settings, 5 since rights, 6 since `MeshRecords`, 7 since sites.
  /// Nobody proposes what one of the nodes could not apply.
  public static let commandVersion: UInt16 = 7

  /// A recovery stores `pendingID` here, because it goes on to remove the CAs of the former voters.
  static let pendingIDKey: RecordKey = MeshRecords.Kind.kept("cluster").key(name: "id")

  /// The id for a cluster that has none yet. It comes from the first CA in the log, whose key is random, so all nodes that continue
  /// one history choose the same id, even apart from each other.
  public var pendingID: ClusterID? {
    guard identity == nil, let first = trust.anchors.min(by: { $0.added < $1.added }) else { return nil }
    // A record that is older than every CA has come with the backup of another cluster.
    if let kept = auxiliary.records[Self.pendingIDKey], kept.version > first.added { return ClusterID(bytes: kept.bytes) }
    return ClusterID(bytes: first.fingerprint.bytes.prefix(ClusterID.byteCount))
  }

  /// Once and for ever: a cluster that has an identity keeps it.
  mutating func identify(_ new: ClusterIdentity) -> Outcome {
    guard new.secret.check.count == SecretMark.checkBytes, new.secret.former.isEmpty else { return .invalid(.malformedKey) }
    guard identity == nil else { return .unchanged(revision: revision) }
    identity = new
    return .applied(revision: revision)
  }

  mutating func changeSecret(_ change: SecretChange) -> Outcome {
    guard change.check.count == SecretMark.checkBytes, change.former.count <= ControlLimits.formerSecretBytesMax else {
      return .invalid(.malformedKey)
    }
    guard let present = identity?.secret, present.check == change.from else { return .conflict(revision: revision) }
    identity?.secret = present.followed(by: change)
    return .applied(revision: revision)
  }
}

// MARK: Codec

extension ClusterIdentity {
  func encode(to writer: inout ByteWriter) {
    writer.raw(id.bytes)
    writer.raw(secret.check)
    writer.count(secret.former.count)
    for key in secret.former { writer.lengthPrefixed(key) }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    guard let id = ClusterID(bytes: try reader.bytes(count: ClusterID.byteCount)) else { throw .malformed }
    self.id = id
    let check = Array(try reader.bytes(count: SecretMark.checkBytes))
    let former = try reader.list(max: ControlLimits.formerSecretsMax) { r throws(ByteError) in
      Array(try r.lengthPrefixed(max: ControlLimits.formerSecretBytesMax))
    }
    secret = SecretMark(check: check, former: former)
  }
}

extension SecretChange {
  func encode(to writer: inout ByteWriter) {
    writer.raw(from)
    writer.raw(check)
    writer.lengthPrefixed(former)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    from = Array(try reader.bytes(count: SecretMark.checkBytes))
    check = Array(try reader.bytes(count: SecretMark.checkBytes))
    former = Array(try reader.lengthPrefixed(max: ControlLimits.formerSecretBytesMax))
  }
}
