import Membership
import Networking
import Primitives

/// Encrypts gossip datagrams with AES-256-GCM, so that only authenticated datagrams from cluster members are parsed, and
/// replays are rejected.
///
/// A datagram is `format u8 · key id u8 · nonce 12 · ciphertext · tag 16`. The tag also covers the format, the key id and the
/// cluster name. The plaintext is `life u64 · number u64 · message`. `life` rises with every start of the sender's process,
/// and `number` with every datagram; the receiver's `ReplayWindow` uses both to reject replays.
///
/// Key 1 is derived from the join secret, and later keys come from the Raft log. The two newest keys are accepted. A new key is
/// used for sending only after it has had time to spread. A node that still lacks the key is reached over its TCP link.
///
/// A shared key cannot tell senders apart. So once the first worker token exists, only datagrams encrypted with `PairKeys` are
/// accepted: `format 3 · sender string · nonce 12 · ciphertext · tag 16`.
package final class GossipSeal {
  static let format: UInt8 = 2
  static let pairFormat: UInt8 = 3
  /// The bytes of `life` and `number` at the start of the plaintext.
  static let markBytes = 16
  static let overheadBytes = 2 + AEAD.nonceBytes + AEAD.tagBytes + markBytes
  /// The key derived from the join secret.
  private static let secretKeyID: UInt8 = 1

  private struct Key {
    let id: UInt8
    let bytes: [UInt8]
    let cipher: AEAD
    /// When this node learnt the key, or `.zero` if the key needs no time to spread.
    let since: Instant
  }

  private let cluster: DNSLabel
  /// This process's epoch for replay protection. It rises with the incarnation, past any predecessor whose clock was ahead.
  var life: UInt64
  private let secretKey: Key?
  /// The keys from the Raft log, oldest first.
  private var ring: [Key] = []
  var pairCipher: (NodeName) -> AEAD? = { _ in nil }
  /// This node's name if every datagram must authenticate its individual sender, and otherwise nil.
  var provenSender: NodeName?
  private var number: UInt64 = 0
  private var window = ReplayWindow()
  /// The counts of datagrams that no key could decrypt, and of replayed datagrams.
  private(set) var strangers: UInt64 = 0
  private(set) var replays: UInt64 = 0
  /// The number of datagrams that were decrypted but that this version could not decode.
  private(set) var unreadable: UInt64 = 0

  /// - Parameter life: the epoch that this node's datagrams carry for replay protection. It must rise with every start of the process.
  package init(joinSecret: [UInt8]?, cluster: DNSLabel, life: UInt64) {
    self.cluster = cluster
    self.life = life
    secretKey = joinSecret.map { secret in
      let key = HKDF.derive(
        material: secret, salt: Array(cluster.string.utf8), info: Array("mesh-node gossip 1".utf8), count: AEAD.keyBytes)
      return Key(id: Self.secretKeyID, bytes: key, cipher: AEAD(key: key), since: .zero)
    }
  }

  /// Installs the gossip keys from the Raft log, oldest first. A node that had no key uses them without delay.
  func take(_ keys: [(id: UInt8, bytes: [UInt8])], at now: Instant) {
    let isFirst = ring.isEmpty && secretKey == nil
    ring = keys.map { key in
      if let known = ring.first(where: { $0.id == key.id && $0.bytes == key.bytes }) { return known }
      return Key(id: key.id, bytes: key.bytes, cipher: AEAD(key: key.bytes), since: isFirst ? .zero : now)
    }
    accepted = Array(([secretKey].compactMap { $0 } + ring).suffix(2))
  }

  /// The two newest of all keys, newest last.
  private lazy var accepted: [Key] = secretKey.map { [$0] } ?? []

  /// The newest key that the others have had time to learn, or the only one.
  private func sealing(at now: Instant) -> Key? {
    accepted.last { $0.since == .zero || now - $0.since >= GossipLimits.keySpread } ?? accepted.first
  }

  private func authenticated(_ head: some Sequence<UInt8>) -> [UInt8] { Array(head) + cluster.string.utf8 }

  /// Returns a datagram's header and cipher: the key shared with `peer` if senders must be proven, and else the cluster's key.
  private func sealing(for peer: NodeName?, at now: Instant) -> (head: [UInt8], cipher: AEAD)? {
    guard let provenSender else { return sealing(at: now).map { ([Self.format, $0.id], $0.cipher) } }
    guard let peer, let cipher = pairCipher(peer) else { return nil }
    var head = ByteWriter()
    head.uint8(Self.pairFormat)
    head.string(provenSender.string)
    return (head.bytes, cipher)
  }

  /// Encrypts a gossip message. Returns nil while this node has no key, in which case gossip uses the TCP links.
  func seal(_ message: [UInt8], for peer: NodeName? = nil, at now: Instant) -> [UInt8]? {
    guard let (head, cipher) = sealing(for: peer, at: now) else { return nil }
    number &+= 1
    var writer = ByteWriter(reserving: message.count + Self.markBytes)
    writer.uint64(life)
    writer.uint64(number)
    writer.raw(message)
    let nonce = secureRandom(count: AEAD.nonceBytes)
    return head + nonce + cipher.seal(writer.bytes, nonce: nonce, authenticating: authenticated(head))
  }

  /// Returns the cipher that a datagram's header names, the header's length, and the sender if the key authenticates it.
  private func opening(_ datagram: ArraySlice<UInt8>) -> (cipher: AEAD, headBytes: Int, sender: NodeName?)? {
    guard datagram.count > Self.overheadBytes else { return nil }
    if datagram.first == Self.pairFormat {
      var reader = ByteReader(datagram.dropFirst())
      guard let sender = try? NodeName(reader.string(max: NodeName.bytesMax)), let cipher = pairCipher(sender) else {
        return nil
      }
      return (cipher, 2 + sender.string.utf8.count, sender)
    }
    guard datagram.first == Self.format, provenSender == nil else { return nil }
    return accepted.first { $0.id == datagram[datagram.startIndex + 1] }.map { ($0.cipher, 2, nil) }
  }

  /// Decrypts a datagram. Returns nil if it fails authentication or is a replay.
  func open(_ datagram: ArraySlice<UInt8>, isBarred: (NodeName) -> Bool = { _ in false }) -> SWIMMessage? {
    guard let (cipher, headBytes, sender) = opening(datagram),
      let opened = cipher.open(
        datagram.dropFirst(headBytes + AEAD.nonceBytes), nonce: datagram.dropFirst(headBytes).prefix(AEAD.nonceBytes),
        authenticating: authenticated(datagram.prefix(headBytes)))
    else {
      strangers &+= 1
      return nil
    }
    var reader = ByteReader(opened)
    guard let life = try? reader.uint64(), let number = try? reader.uint64(),
      let message = try? SWIMMessage(decoding: opened.dropFirst(Self.markBytes))
    else {
      unreadable &+= 1
      return nil
    }
    guard sender == nil || sender == message.sender, !isBarred(message.sender) else {
      strangers &+= 1
      return nil
    }
    guard window.accepts(ReplayWindow.Mark(life: life, number: number), from: message.sender) else {
      replays &+= 1
      return nil
    }
    return message
  }

  func forget(_ node: NodeName) { window.forget(node) }
}
