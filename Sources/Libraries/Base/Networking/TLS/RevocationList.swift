import COpenSSL
import Primitives

/// Owns an OpenSSL revocation list. Immutable once made, and OpenSSL lets threads share it.
final class RevocationHandle: @unchecked Sendable {
  let pointer: OpaquePointer
  init(owning pointer: OpaquePointer) { self.pointer = pointer }
  deinit { X509_CRL_free(pointer) }
}

/// A certificate revocation list (RFC 5280 5).
public struct RevocationList: Sendable {
  let handle: RevocationHandle

  /// The Unix seconds of its `thisUpdate` and `nextUpdate`; nil if it never expires.
  public var validity: (from: Int64, until: Int64)? {
    guard let from = Certificate.unixSeconds(X509_CRL_get0_lastUpdate(handle.pointer)),
      let until = Certificate.unixSeconds(X509_CRL_get0_nextUpdate(handle.pointer))
    else { return nil }
    return (from, until)
  }

  /// Every list of a PEM text; at least one, at most `TLSLimits.revocationListsMax`.
  public static func parse(pem: [UInt8]) throws(CertificateError) -> [RevocationList] {
    let max = TLSLimits.revocationListsMax
    guard pem.count <= TLSLimits.pemBytesMax else {
      throw .tooLarge("the revocation list", bytesMax: TLSLimits.pemBytesMax)
    }
    var lists: [RevocationList] = []
    var ended = false
    _ = try PEMFile.withInput(pem, of: .revocationList) { bio in
      while lists.count <= max, let next = PEM_read_bio_X509_CRL(bio, nil, { _, _, _, _ in -1 }, nil) {
        lists.append(RevocationList(handle: RevocationHandle(owning: next)))
      }
      ended = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE
    }
    ERR_clear_error()
    guard ended, !lists.isEmpty, lists.count <= max else { throw .malformed("the revocation list") }
    return lists
  }

  /// The lists that stand among CA certificates, which may be none. Envoy's `trusted_ca` takes them from there too.
  public static func among(authorities pem: [UInt8]) throws(CertificateError) -> [RevocationList] {
    let lists: [UInt8] = PEMText(pem).text(of: .revocationList)
    return lists.isEmpty ? [] : try parse(pem: lists)
  }
}
