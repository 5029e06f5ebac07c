import Primitives

/// Identifies this cluster and its join secret.
public struct ClusterIdentity: Hashable, Sendable {
  public let id: ClusterID
  public internal(set) var secret: SecretFingerprint

  public init(id: ClusterID, secret: SecretFingerprint) {
    self.id = id
    self.secret = secret
  }
}

/// The log's fingerprint of the join secret, which identifies it without helping to guess it.
public struct SecretFingerprint: Hashable, Sendable {
  public static let checkBytes = 32

  /// A one-way hash of the key that encrypts Secrets.
  public let check: [UInt8]
  /// The keys derived from earlier secrets, newest first, each encrypted with its successor's key.
  public let former: [[UInt8]]

  public init(check: [UInt8], former: [[UInt8]] = []) {
    self.check = check
    self.former = Array(former.prefix(ControlLimits.formerSecretsMax))
  }

  /// Returns the fingerprint after the rotation.
  func followed(by change: SecretChange) -> SecretFingerprint {
    SecretFingerprint(check: change.check, former: [change.former] + former)
  }
}

/// A rotation of the join secret.
public struct SecretChange: Hashable, Sendable {
  /// The fingerprint of the secret being replaced, so that only one of two concurrent rotations succeeds.
  public let from: [UInt8]
  public let check: [UInt8]
  /// The keys derived from the old join secret, encrypted with the new secret's key.
  public let former: [UInt8]

  public init(from: [UInt8], check: [UInt8], former: [UInt8]) {
    self.from = from
    self.check = check
    self.former = former
  }
}

extension ControlState {
  /// The newest format of commands that this build understands. A node stops applying the log at an unknown command, and
  /// nothing compares the nodes' versions yet. So the next new command needs a check that every node can apply it.
  public static let commandVersion: UInt16 = 7

  /// Quorum recovery saves `pendingID` under this key before it removes the former voters' CAs, from which the id derives.
  static let pendingIDKey: RecordKey = MeshRecords.Kind.kept("cluster").key(name: "id")

  /// The id for a cluster that has none yet. It comes from the first CA in the log, whose key is random, so all nodes that continue
  /// one history choose the same id, even apart from each other.
  public var pendingID: ClusterID? {
    guard identity == nil, let first = trust.anchors.min(by: { $0.added < $1.added }) else { return nil }
    // Ignore a saved id that is older than every CA, because it was restored from another cluster's backup.
    if let kept = auxiliary.records[Self.pendingIDKey], kept.version > first.added { return ClusterID(bytes: kept.bytes) }
    return ClusterID(bytes: first.fingerprint.bytes.prefix(ClusterID.byteCount))
  }

  /// Sets the cluster's identity. Once set, it never changes.
  mutating func identify(_ new: ClusterIdentity) -> Outcome {
    guard new.secret.check.count == SecretFingerprint.checkBytes, new.secret.former.isEmpty else {
      return .invalid(.malformedKey)
    }
    guard identity == nil else { return .unchanged(revision: revision) }
    identity = new
    return .applied(revision: revision)
  }

  mutating func changeSecret(_ change: SecretChange) -> Outcome {
    guard change.check.count == SecretFingerprint.checkBytes, change.former.count <= ControlLimits.formerSecretBytesMax else {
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
    let check = Array(try reader.bytes(count: SecretFingerprint.checkBytes))
    let former = try reader.list(max: ControlLimits.formerSecretsMax) { r throws(ByteError) in
      Array(try r.lengthPrefixed(max: ControlLimits.formerSecretBytesMax))
    }
    secret = SecretFingerprint(check: check, former: former)
  }
}

extension SecretChange {
  func encode(to writer: inout ByteWriter) {
    writer.raw(from)
    writer.raw(check)
    writer.lengthPrefixed(former)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    from = Array(try reader.bytes(count: SecretFingerprint.checkBytes))
    check = Array(try reader.bytes(count: SecretFingerprint.checkBytes))
    former = Array(try reader.lengthPrefixed(max: ControlLimits.formerSecretBytesMax))
  }
}
