import Consensus
import Networking
import Primitives

/// Seals the values of Secrets for the log and the disk with AES-256-GCM under a key derived from the join secret, so that a
/// copied database holds no private key. What was sealed under join secrets before the present one is still opened.
///
/// `format u8 · nonce 12 · ciphertext · tag 16`; format and cluster name are authenticated too.
public struct SecretSeal: Sendable {
  private static let format: UInt8 = 1
  public static let keyBytes = AEAD.keyBytes
  private let key: [UInt8]
  /// Newest first.
  private let former: [FormerSecret]
  private let authenticated: [UInt8]
  /// False where the cluster's key is not known yet: what was sealed here could be opened by nobody.
  public let isShared: Bool
  /// On a worker node, the Secrets that it was given in place of the key; nil on a control node.
  public var borrowed: [RecordKey: BorrowedSecret]?

  /// - Parameter mark: what the log says of the present join secret; nil where it says nothing yet.
  public init(joinSecret: [UInt8], cluster: DNSLabel, mark: SecretMark? = nil) {
    self.init(key: Self.key(of: joinSecret, cluster: cluster), cluster: cluster, mark: mark)
  }

  /// - Parameter key: of the cluster, as another member gave it; nil while it is not known.
  public init(key: [UInt8]?, cluster: DNSLabel, mark: SecretMark? = nil) {
    let known = key.flatMap { $0.count == Self.keyBytes ? $0 : nil }
    self.key = known ?? secureRandom(count: Self.keyBytes)
    authenticated = [Self.format] + Array(cluster.string.utf8)
    isShared = known.map { key in mark.map { $0.check == Self.check(of: key) } ?? true } ?? false
    former = isShared ? FormerSecret.chain(mark?.former ?? [], openedWith: self.key, authenticating: authenticated) : []
  }

  private static func key(of joinSecret: [UInt8], cluster: DNSLabel) -> [UInt8] {
    HKDF.derive(
      material: joinSecret, salt: Array(cluster.string.utf8), info: Array("mesh-node secrets 1".utf8), count: AEAD.keyBytes)
  }

  /// The key, for a member that joined with a token; nil where it is not known. It opens Secrets and lets nobody in.
  public var sharedKey: [UInt8]? { isShared ? key : nil }

  /// The key and those before it, newest first: what a member knows, and a node that was away knew.
  var memberKeys: [[UInt8]] { isShared ? [key] + former.map(\.key) : [] }

  /// One for each of `memberKeys`: worker nodes know the public half, and by it the control nodes.
  public var controlKeys: [PrivateKey] { memberKeys.map { PrivateKey(seed: Array("mesh-node control 1".utf8) + $0) } }

  /// Tells this key from others and gives nothing of it away.
  public var check: [UInt8] { Self.check(of: key) }

  private static func check(of key: [UInt8]) -> [UInt8] {
    HKDF.derive(material: key, salt: [], info: Array("mesh-node secrets check".utf8), count: SecretMark.checkBytes)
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

  /// Whether it was sealed with the present key.
  public func isPresent(_ sealed: [UInt8]) -> Bool { Self.open(sealed, key: key, authenticating: authenticated) != nil }

  fileprivate static func open(_ sealed: [UInt8], key: [UInt8], authenticating authenticated: [UInt8]) -> [UInt8]? {
    guard sealed.count > 1 + AEAD.nonceBytes, sealed.first == format else { return nil }
    let nonce = sealed.dropFirst().prefix(AEAD.nonceBytes)
    return AEAD(key: key).open(sealed.dropFirst(1 + AEAD.nonceBytes), nonce: nonce, authenticating: authenticated)
  }
}

/// What is kept of a join secret that another has taken the place of.
private struct FormerSecret {
  /// Opens what was sealed under it.
  let key: [UInt8]
  /// Takes its successors to members that have missed them.
  let delivery: [UInt8]

  /// Each is sealed with the key of the one after it.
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
  /// What the log has to know for `next` to take the place of `present`.
  public static func change(from present: JoinSecret, to next: JoinSecret, cluster: DNSLabel) -> SecretChange {
    let old = SecretSeal(joinSecret: present.bytes, cluster: cluster)
    let new = SecretSeal(joinSecret: next.bytes, cluster: cluster)
    return SecretChange(
      from: old.check, check: new.check, former: new.seal(old.key + delivery(present.bytes, cluster)))
  }

  /// The same where the present secret is lost, and only this key is left of it.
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

  /// Seals the present join secret for a member that still has the one with that check; nil for one that this cluster never had.
  public func pack(_ secret: JoinSecret, forHolderOf check: [UInt8], cluster: DNSLabel) -> [UInt8]? {
    guard let former = former.first(where: { Self.check(of: $0.key) == check }) else { return nil }
    return Self.seal(secret.bytes, key: former.delivery, authenticating: Array(cluster.string.utf8))
  }

  /// Opens what either `pack` has sealed.
  public static func unpack(_ sealed: [UInt8], with former: JoinSecret, cluster: DNSLabel) -> JoinSecret? {
    open(sealed, key: delivery(former.bytes, cluster), authenticating: Array(cluster.string.utf8)).flatMap {
      JoinSecret(bytes: $0)
    }
  }

  /// Whether that is the check of a join secret that this cluster had before.
  public func isFormer(_ check: [UInt8]) -> Bool { former.contains { Self.check(of: $0.key) == check } }
}
