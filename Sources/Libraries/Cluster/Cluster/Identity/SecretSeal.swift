import Consensus
import Networking
import Primitives

/// Encrypts the values of Secrets for the Raft log and the disk, so that a copied database reveals no private key.
///
/// The cipher is AES-256-GCM, with a key derived from the join secret. Values encrypted under earlier join secrets can still be
/// decrypted.
///
/// An encrypted value is `format u8 · nonce 12 · ciphertext · tag 16`. The tag also covers the format and the cluster name.
public struct SecretSeal: Sendable {
  private static let format: UInt8 = 1
  public static let keyBytes = AEAD.keyBytes
  private let key: [UInt8]
  /// The keys of previous join secrets, newest first.
  private let former: [FormerSecret]
  private let authenticated: [UInt8]
  /// False until the cluster's key is known, because no other node could decrypt what is encrypted here.
  public let isShared: Bool
  /// On a worker node, which has no key, the Secrets that control nodes decrypted for it. Nil on a control node.
  public var borrowed: [RecordKey: FetchedSecret]?

  /// - Parameter mark: the log's fingerprint of the current join secret, or nil if the log has none yet.
  public init(joinSecret: [UInt8], cluster: DNSLabel, mark: SecretFingerprint? = nil) {
    self.init(key: Self.key(of: joinSecret, cluster: cluster), cluster: cluster, mark: mark)
  }

  /// - Parameter key: the cluster's encryption key as received from another member, or nil while it is not known.
  public init(key: [UInt8]?, cluster: DNSLabel, mark: SecretFingerprint? = nil) {
    let givenKey = key.flatMap { $0.count == Self.keyBytes ? $0 : nil }
    // Without the cluster's key, a random one stands in, which decrypts none of the cluster's Secrets.
    self.key = givenKey ?? secureRandom(count: Self.keyBytes)
    authenticated = [Self.format] + Array(cluster.string.utf8)
    if let givenKey {
      isShared = mark.map { $0.check == Self.check(of: givenKey) } ?? true
    } else {
      isShared = false
    }
    former = isShared ? FormerSecret.chain(mark?.former ?? [], openedWith: self.key, authenticating: authenticated) : []
  }

  private static func key(of joinSecret: [UInt8], cluster: DNSLabel) -> [UInt8] {
    HKDF.derive(
      material: joinSecret, salt: Array(cluster.string.utf8), info: Array("mesh-node secrets 1".utf8), count: AEAD.keyBytes)
  }

  /// The key to give a token-joined member, or nil if unknown. It decrypts Secrets, but admits no new node.
  public var sharedKey: [UInt8]? { isShared ? key : nil }

  /// The current key and all previous keys, newest first. A member that was offline may know only an older one.
  var memberKeys: [[UInt8]] { isShared ? [key] + former.map(\.key) : [] }

  /// One key for each of `memberKeys`. Worker nodes use the public half to authenticate control nodes.
  public var controlKeys: [PrivateKey] { memberKeys.map { PrivateKey(seed: Array("mesh-node control 1".utf8) + $0) } }

  /// A fingerprint that identifies the key without revealing it.
  public var check: [UInt8] { Self.check(of: key) }

  private static func check(of key: [UInt8]) -> [UInt8] {
    HKDF.derive(material: key, salt: [], info: Array("mesh-node secrets check".utf8), count: SecretFingerprint.checkBytes)
  }

  public func seal(_ plain: [UInt8]) -> [UInt8] { Self.seal(plain, key: key, authenticating: authenticated) }

  private static func seal(_ plain: [UInt8], key: [UInt8], authenticating authenticated: [UInt8]) -> [UInt8] {
    let nonce = secureRandom(count: AEAD.nonceBytes)
    return [format] + nonce + AEAD(key: key).seal(plain, nonce: nonce, authenticating: authenticated)
  }

  /// The values, or nil when they were changed or sealed under a join secret that this cluster never had.
  public func open(_ sealed: [UInt8]) -> [UInt8]? {
    for key in [key] + former.map(\.key) {
      if let plain = Self.open(sealed, key: key, authenticating: authenticated) { return plain }
    }
    return nil
  }

  /// Whether the data was encrypted with the current key.
  public func isPresent(_ sealed: [UInt8]) -> Bool { Self.open(sealed, key: key, authenticating: authenticated) != nil }

  fileprivate static func open(_ sealed: [UInt8], key: [UInt8], authenticating authenticated: [UInt8]) -> [UInt8]? {
    guard sealed.count > 1 + AEAD.nonceBytes, sealed.first == format else { return nil }
    let nonce = sealed.dropFirst().prefix(AEAD.nonceBytes)
    return AEAD(key: key).open(sealed.dropFirst(1 + AEAD.nonceBytes), nonce: nonce, authenticating: authenticated)
  }
}

/// The keys that are retained from a join secret after its rotation.
private struct FormerSecret {
  /// The key that decrypts Secrets which were encrypted before the rotation.
  let key: [UInt8]
  /// The key that encrypts later join secrets for members that missed a rotation.
  let delivery: [UInt8]

  /// Decrypts the chain of former secrets, each of which is encrypted with its successor's key.
  static func chain(_ sealed: [[UInt8]], openedWith key: [UInt8], authenticating authenticated: [UInt8]) -> [FormerSecret] {
    var chain: [FormerSecret] = []
    var key = key
    for item in sealed {
      guard let plain = SecretSeal.open(item, key: key, authenticating: authenticated), plain.count == 2 * SecretSeal.keyBytes
      else { break }
      let secret = FormerSecret(
        key: Array(plain.prefix(SecretSeal.keyBytes)), delivery: Array(plain.suffix(SecretSeal.keyBytes)))
      chain.append(secret)
      key = secret.key
    }
    return chain
  }
}

// MARK: Changing the join secret

extension SecretSeal {
  /// Builds the Raft log change that rotates the join secret from `present` to `next`.
  public static func change(from present: JoinSecret, to next: JoinSecret, cluster: DNSLabel) -> SecretChange {
    let old = SecretSeal(joinSecret: present.bytes, cluster: cluster)
    let new = SecretSeal(joinSecret: next.bytes, cluster: cluster)
    return SecretChange(
      from: old.check, check: new.check, former: new.seal(old.key + delivery(present.bytes, cluster)))
  }

  /// Builds a rotation to `next` when the current join secret is lost and only its derived key remains.
  public func change(to next: JoinSecret, cluster: DNSLabel) -> SecretChange {
    let new = SecretSeal(joinSecret: next.bytes, cluster: cluster)
    return SecretChange(from: check, check: new.check, former: new.seal(key + secureRandom(count: Self.keyBytes)))
  }

  private static func delivery(_ joinSecret: [UInt8], _ cluster: DNSLabel) -> [UInt8] {
    HKDF.derive(
      material: joinSecret, salt: Array(cluster.string.utf8), info: Array("mesh-node next join secret".utf8), count: keyBytes)
  }

  /// Seals a join secret for members that know `former`.
  public static func pack(_ secret: JoinSecret, for former: JoinSecret, cluster: DNSLabel) -> [UInt8] {
    seal(secret.bytes, key: delivery(former.bytes, cluster), authenticating: Array(cluster.string.utf8))
  }

  /// Encrypts the current join secret for a member whose secret has this fingerprint. Nil if the cluster never had that one.
  public func pack(_ secret: JoinSecret, forHolderOf check: [UInt8], cluster: DNSLabel) -> [UInt8]? {
    guard let former = former.first(where: { Self.check(of: $0.key) == check }) else { return nil }
    return Self.seal(secret.bytes, key: former.delivery, authenticating: Array(cluster.string.utf8))
  }

  /// Decrypts a join secret that was encrypted by either `pack` overload.
  public static func unpack(_ sealed: [UInt8], with former: JoinSecret, cluster: DNSLabel) -> JoinSecret? {
    open(sealed, key: delivery(former.bytes, cluster), authenticating: Array(cluster.string.utf8)).flatMap {
      JoinSecret(bytes: $0)
    }
  }

  /// Whether this is the fingerprint of one of the cluster's former join secrets.
  public func isFormer(_ check: [UInt8]) -> Bool { former.contains { Self.check(of: $0.key) == check } }
}
