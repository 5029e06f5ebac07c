import Primitives

/// The subject of a leaf certificate that has no SPIFFE id, and so is accepted by no mesh port and no link.
public enum NamedSubject: Sendable {
  case server(name: DNSLabel, addresses: [IPAddress])
  /// Written as the URI `urn:SEGMENT:SEGMENT…`, percent-encoded.
  case client(urn: [String])
}

extension CertificateSigner {
  /// Issues a certificate and returns its chain, leaf first. Times are Unix seconds.
  public func issue(
    to publicKey: PublicKey, subject: NamedSubject, now: Int64, lifetime: Int64
  ) throws(CertificateError) -> [Certificate] {
    let (usage, names): (String, [String]) =
      switch subject {
      case .server(let name, let addresses): ("serverAuth", ["DNS:\(name)"] + addresses.map { "IP:\($0)" })
      case .client(let urn): ("clientAuth", ["URI:urn:" + urn.map(PercentEscape.encoded).joined(separator: ":")])
      }
    let draft = try draft(for: publicKey, now: now, lifetime: lifetime)
    try draft.add("basicConstraints", "critical,CA:FALSE", issuer: certificate)
    try draft.add("keyUsage", "critical,digitalSignature", issuer: certificate)
    try draft.add("extendedKeyUsage", usage, issuer: certificate)
    try draft.addAuthorityKeyIdentifier(of: certificate)
    try draft.add("subjectAltName", (["critical"] + names).joined(separator: ","), issuer: certificate)
    return [try draft.sign(with: key)] + intermediates
  }
}

extension Certificate {
  /// The segments of a `NamedSubject.client`; nil for every other certificate.
  public var clientURN: [String]? {
    guard uris.count == 1, uris[0].starts(with: "urn:".utf8) else { return nil }
    return uris[0].split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false).dropFirst().map {
      String(decoding: PercentEscape.decoded($0), as: UTF8.self)
    }
  }
}
