import Networking
import Primitives
import Sites

/// Proves that a border node knows the key shared by two sites, bound to one TLS session (RFC 9266). It uses no certificates, so
/// sites can reconnect after a partition of any length.
struct PairProof {
  /// The session's exported keying material.
  let binding: [UInt8]

  enum Verdict: Equatable {
    case accepted(proof: [UInt8])
    case enrol(BorderObservation.Enrolment)
    case refused(BorderRefusal)
  }

  /// A fixed nonce is safe, because each wrapping key encrypts only one message.
  private static let nonce: [UInt8] = .init(repeating: 0, count: AEAD.nonceBytes)

  private func proof(by side: String, of hello: BorderHello, _ key: [UInt8]) -> [UInt8] {
    HMACSHA256.authenticate(Array("mesh-node border 1 \(side)".utf8) + binding + hello.claims, key: key)
  }

  private func wrapping(_ secret: [UInt8]) -> AEAD {
    AEAD(key: HKDF.derive(material: secret, salt: binding, info: Array("mesh-node pair key 1".utf8), count: AEAD.keyBytes))
  }

  func sign(_ hello: inout BorderHello, key: [UInt8], secret: [UInt8]?) {
    hello.proof = proof(by: "dialler", of: hello, key)
    hello.wrappedKey = secret.map { wrapping($0).seal(key, nonce: Self.nonce, authenticating: hello.claims) } ?? []
  }

  func isOfListener(_ shown: [UInt8], to hello: BorderHello, key: [UInt8]) -> Bool {
    constantTimeEqual(shown, proof(by: "listener", of: hello, key))
  }

  /// Authenticates a remote border's hello. The joining site picks the shared key, so a used token is worthless.
  func judge(_ hello: BorderHello, of peer: BorderPlan.Peer, takenDomains: Set<String>, atMilliseconds now: UInt64) -> Verdict {
    let fitsTrustDomain = peer.record.trustDomain == nil || peer.record.trustDomain == hello.trustDomain
    guard peer.record.addresses.isEmpty, fitsTrustDomain else { return .refused(.unknownSite) }
    if let key = peer.key {
      let isProved: Bool = constantTimeEqual(hello.proof, proof(by: "dialler", of: hello, key))
      return isProved ? .accepted(proof: proof(by: "listener", of: hello, key)) : .refused(.unknownSite)
    }
    guard let secret = peer.secret,
      let key = wrapping(secret).open(hello.wrappedKey, nonce: Self.nonce, authenticating: hello.claims),
      key.count == SiteLimits.keyBytes
    else { return .refused(.unknownSite) }
    guard now < peer.record.expiresAt else { return .refused(.expired) }
    guard peer.record.trustDomain != nil || DomainRule.allows(hello.trustDomain, besides: takenDomains) else {
      return .refused(.domainTaken)
    }
    return .enrol(BorderObservation.Enrolment(secret: secret, trustDomain: hello.trustDomain, key: key))
  }
}
