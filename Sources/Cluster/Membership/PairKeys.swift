import Consensus
import Networking
import Primitives

/// A gossip key for each peer, which no third node can derive: from ECDH between the keys of the two nodes' own CAs.
///
/// The log's gossip keys cannot tell senders apart, and worker nodes read the log.
struct PairKeys {
  private let cluster: DNSLabel
  private let own: PrivateKey
  /// The newest CA certificate of each node.
  private var certificates: [NodeName: [UInt8]] = [:]
  /// Derived at the first datagram; nil for a key that ECDH cannot use.
  private var ciphers: [NodeName: AEAD?] = [:]

  init(cluster: DNSLabel, authority: PrivateKey) {
    self.cluster = cluster
    own = authority
  }

  mutating func update(_ anchors: [TrustAnchor]) {
    let newest = Dictionary(anchors.sorted { $0.added < $1.added }.map { ($0.node, $0.certificate) }) { $1 }
    ciphers = ciphers.filter { newest[$0.key] == certificates[$0.key] }
    certificates = newest
  }

  mutating func cipher(for peer: NodeName) -> AEAD? {
    if let known = ciphers[peer] { return known }
    guard let certificate = certificates[peer] else { return nil }
    let cipher = (try? Certificate(der: certificate).publicKey).flatMap(own.sharedSecret(with:)).map { secret in
      AEAD(
        key: HKDF.derive(
          material: secret, salt: Array(cluster.string.utf8), info: Array("mesh-node gossip pair 1".utf8), count: AEAD.keyBytes)
      )
    }
    ciphers[peer] = .some(cipher)
    return cipher
  }
}
