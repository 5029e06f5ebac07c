import COpenSSL
import Primitives

/// A certificate extension naming the node it was issued to. The certificate is valid only while that node is a member.
///
/// The extension is not critical, so other TLS libraries ignore it. It holds the 32 bytes of `key`, then the 8 of `since`.
public struct NodeMark: Hashable, Sendable {
  private static let identifier = "2.25.223728073059570739074212343079942292007"
  private static let byteCount = 40

  /// SHA-256 of the public key of the node's own CA.
  public let key: [UInt8]
  /// The first trust bundle version that contains the node's CA and, for a worker node, its allowed identities.
  public let since: UInt64

  public init(authority: PublicKey, since: UInt64) {
    key = SHA256.hash(authority.der)
    self.since = since
  }

  /// Returns nil if the certificate's extension is missing or malformed.
  public init?(of certificate: Certificate) {
    guard let mark = certificate.handle.remembered(\.mark, { NodeMark(reading: certificate) }) else { return nil }
    self = mark
  }

  private init?(reading certificate: Certificate) {
    guard let kind = OBJ_txt2obj(Self.identifier, 1) else { return nil }
    defer { ASN1_OBJECT_free(kind) }
    let place = X509_get_ext_by_OBJ(certificate.handle.pointer, kind, -1)
    guard place >= 0, let found = X509_get_ext(certificate.handle.pointer, place),
      let value = X509_EXTENSION_get_data(found), let start = ASN1_STRING_get0_data(value)
    else { return nil }
    let bytes = Array(UnsafeBufferPointer(start: start, count: Int(ASN1_STRING_length(value))))
    guard bytes.count == 2 + Self.byteCount, bytes.starts(with: [UInt8(V_ASN1_OCTET_STRING), UInt8(Self.byteCount)]) else {
      return nil
    }
    key = Array(bytes[2..<34])
    since = bytes[34...].reduce(0) { $0 << 8 | UInt64($1) }
  }

  func add(to draft: CertificateDraft) throws(CertificateError) {
    var writer = ByteWriter(reserving: Self.byteCount)
    writer.raw(key)
    writer.uint64(since)
    try draft.add(Self.identifier, "ASN1:FORMAT:HEX,OCTETSTRING:\(hexString(writer.bytes))", issuer: nil)
  }
}
