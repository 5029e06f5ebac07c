import Glibc
import Primitives

@testable import MeshActors
@testable import MeshObjects
@testable import Networking

/// An authority, and certificates that it has signed.
struct TestSigner {
  let signer: CertificateSigner
  static let now = Int64(time(nil))

  init(trustDomain: String = "cluster.local") throws {
    signer = try .selfSigned(trustDomain: trustDomain, node: NodeName("root"), now: Self.now, lifetime: 86_400)
  }

  var certificate: Certificate { signer.certificate }
  /// As a JWK holds it.
  var x5c: String { #"["\#(Base64.encode(certificate.der))"]"# }

  /// - Parameter isMarked: with the node that it was issued to.
  func workload(_ identity: String, isMarked: Bool = true) throws -> [Certificate] {
    let mark = isMarked ? NodeMark(authority: try certificate.publicKey, since: 1) : nil
    return [
      try signer.issue(
        to: PrivateKey.generate().publicKey, identity: SPIFFEID(parsing: identity), now: Self.now, lifetime: 3600, mark: mark)
    ]
  }

  /// A bundle of these authorities.
  static func bundle(_ signers: [TestSigner], sequence: Int = 1, hint: Int = 300) -> [UInt8] {
    let keys = signers.map { #"{"use": "x509-svid", "kty": "EC", "crv": "P-256", "x5c": \#($0.x5c)}"# }
    return Array(
      #"{"keys": [\#(keys.joined(separator: ","))], "spiffe_sequence": \#(sequence), "spiffe_refresh_hint": \#(hint)}"#.utf8)
  }
}
