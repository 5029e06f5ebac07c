import Networking
import Primitives

/// The credentials of links. Given anew when a certificate, the bundle or the secret changes.
package struct LinkCredentials: Sendable {
  /// The node's certificate `spiffe://<trust domain>/node/<name>` and its key.
  package var identity: TLSIdentity
  /// The CAs that this node offers to peers: its own and, during a rotation, the next one.
  package var authorities: [Certificate]
  /// The authorities that are trusted now; may be empty at first start.
  package var bundle: TrustBundle
  /// The secret that nodes prove to each other before they trust each other's CA; nil when this node has none.
  package var joinSecret: [UInt8]?
  /// Alternative interpretations of the join secret file, which peers may have used.
  package var otherSecrets: [[UInt8]] = []
  /// This node's join token, used until it and the other members trust each other.
  package var token: LinkToken?

  package init(
    identity: TLSIdentity, authorities: [Certificate], bundle: TrustBundle, joinSecret: [UInt8]?, token: LinkToken? = nil
  ) {
    self.token = token
    self.identity = identity
    self.authorities = authorities
    self.bundle = bundle
    self.joinSecret = joinSecret
  }
}

/// Credentials prepared for use by connections. A handshake in progress keeps them even if they are replaced.
struct LinkSecurity: Sendable {
  let credentials: LinkCredentials
  let server: TLSContext
  let client: TLSContext
  private let trust: AppendOnlyTrustBundle

  static let applicationProtocol = "mesh-link"

  /// - Parameter old: the previous value. Its TLS contexts are reused if the certificate is the same and the bundle has only grown.
  init(_ credentials: LinkCredentials, after old: LinkSecurity? = nil) throws(TLSError) {
    if let secret = credentials.joinSecret, secret.count < LinkLimits.joinSecretBytesMin {
      throw .configuration(
        "the join secret has \(secret.count) bytes; it needs at least \(LinkLimits.joinSecretBytesMin) random ones")
    }
    guard credentials.authorities.count <= LinkLimits.offeredAuthoritiesMax,
      credentials.authorities.reduce(0, { $0 + $1.der.count }) <= LinkLimits.offeredBytesMax
    else {
      throw .configuration(
        "a node offers at most \(LinkLimits.offeredAuthoritiesMax) authorities of \(LinkLimits.offeredBytesMax) bytes together")
    }
    self.credentials = credentials
    if let old, old.credentials.identity.chain == credentials.identity.chain, old.trust.grow(to: credentials.bundle) {
      trust = old.trust
      server = old.server
      client = old.client
      return
    }
    trust = AppendOnlyTrustBundle(credentials.bundle)
    server = try .server(identity: credentials.identity, trust: .reported(trust), protocols: [Self.applicationProtocol])
    client = try .client(identity: credentials.identity, trust: .reported(trust), protocols: [Self.applicationProtocol])
  }
}

/// The proof that a node knows the join secret, bound to one TLS connection, one direction and what the node offers.
enum JoinProof {
  /// - Parameter exporter: keying material of the connection (RFC 9266), which is different for every connection.
  static func make(
    secret: [UInt8], role: PeerRole, exporter: [UInt8], cluster: DNSLabel, node: NodeName, authorities: [[UInt8]]
  ) -> [UInt8] {
    let info = Array("mesh-node link proof".utf8)
    let key = HKDF.derive(material: secret, salt: Array(cluster.string.utf8), info: info, count: 32)
    var message = ByteWriter()
    message.string("mesh-node join 1")
    message.uint8(role == .client ? 0 : 1)
    message.lengthPrefixed(exporter)
    message.string(cluster.string)
    message.string(node.string)
    message.count(authorities.count)
    for authority in authorities { message.raw(SHA256.hash(authority)) }
    return HMACSHA256.authenticate(message.bytes, key: key)
  }
}
