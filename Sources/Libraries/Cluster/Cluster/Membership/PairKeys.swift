import Consensus
import Networking
import Primitives

/// A gossip key for each peer, which no third node can derive: from ECDH between the keys of the two nodes' own CAs.
///
/// The log's gossip keys cannot tell senders apart, and worker nodes read the log.
final class PairKeys {
  private let cluster: DNSLabel
  private let own: PrivateKey
  /// Sorted by node.
  private var anchors: [TrustAnchor] = []
  /// Each peer's cipher, derived on first use from its newest CA. The cipher is nil if ECDH cannot use that CA's key.
  private var ciphers: [NodeName: (authority: Digest, cipher: AEAD?)] = [:]

  init(cluster: DNSLabel, authority: PrivateKey) {
    self.cluster = cluster
    own = authority
  }

  func update(_ anchors: [TrustAnchor]) {
    self.anchors = anchors
    ciphers = ciphers.filter { newest(of: $0.key)?.fingerprint == $0.value.authority }
  }

  private func newest(of node: NodeName) -> TrustAnchor? {
    anchors[anchors.partitionPoint { $0.node < node }...].prefix { $0.node == node }.max { $0.added < $1.added }
  }

  func cipher(for peer: NodeName) -> AEAD? {
    if let known = ciphers[peer] { return known.cipher }
    guard let anchor = newest(of: peer) else { return nil }
    let cipher = (try? anchor.parsed?.publicKey).flatMap(own.sharedSecret(with:)).map { secret in
      AEAD(
        key: HKDF.derive(
          material: secret, salt: Array(cluster.string.utf8), info: Array("mesh-node gossip pair 1".utf8), count: AEAD.keyBytes)
      )
    }
    ciphers[peer] = (anchor.fingerprint, cipher)
    return cipher
  }
}
