import COpenSSL
import Glibc

// Details of a TLS connection and its certificates, for logs and headers. They are read from OpenSSL only when needed.
extension TLSSession {
  /// OpenSSL's name of the cipher suite: "TLS_AES_128_GCM_SHA256". Empty before the handshake.
  public var cipher: String {
    guard let cipher = SSL_get_current_cipher(ssl), let name = SSL_CIPHER_get_name(cipher) else { return "" }
    return String(cString: name)
  }

  /// IANA's number of the cipher suite; 0xFFFF before the handshake.
  public var cipherID: UInt16 { SSL_get_current_cipher(ssl).map { SSL_CIPHER_get_protocol_id($0) } ?? .max }

  /// The group whose keys were agreed on: "X25519". Empty before the handshake.
  public var group: String {
    defer { ERR_clear_error() }
    return cossl_group_name(ssl).map { String(cString: $0) } ?? ""
  }

  /// Empty where the session has none (RFC 8446 §4.6.1).
  public var sessionID: [UInt8] {
    var count: UInt32 = 0
    guard let session = SSL_get_session(ssl), let bytes = SSL_SESSION_get_id(session, &count) else { return [] }
    return Array(UnsafeBufferPointer(start: bytes, count: Int(count)))
  }

  /// The SNI name that the client requested, or nil if it sent none.
  public var askedName: String? { SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name).map { String(cString: $0) } }

  /// The certificate that this end shows.
  public var ownCertificate: Certificate? {
    guard let pointer = SSL_get_certificate(ssl), X509_up_ref(pointer) == 1 else { return nil }
    return try? Certificate(CertificateHandle(owning: pointer))
  }

  /// The peer's chain, leaf first; empty unless it was verified.
  public var provenChain: [Certificate] {
    switch verification {
    case .member, .trusted: peerChain
    case .anonymous, .unverified: []
    }
  }

  /// The certificate that has signed the peer's verified one: a trusted CA, or else one that the peer has sent.
  public var peerIssuer: Certificate? {
    guard let leaf = provenChain.first else { return nil }
    let trusted: [Certificate] =
      switch context.trust {
      case .members(let trust, _), .reported(let trust): trust.bundle.authorities
      case .authorities(let authorities): authorities
      case .clients(let rules): rules.authorities
      case .nobody, .system: []
      }
    defer { ERR_clear_error() }
    return (trusted + provenChain.dropFirst()).first {
      leaf.isIssued(by: $0) && X509_verify(leaf.handle.pointer, X509_get0_pubkey($0.handle.pointer)) == 1
    }
  }
}

extension Certificate {
  /// The SHA-1 fingerprint of the DER form. It is only an identifier, and is not used for security.
  public var fingerprintSHA1: [UInt8] {
    var digest = [UInt8](repeating: 0, count: 20)
    var count: UInt32 = 20
    return X509_digest(handle.pointer, EVP_sha1(), &digest, &count) == 1 ? digest : []
  }

  /// Subject alternative names of type IP address.
  public var addresses: [IPAddress] { otherNames(GEN_IPADD).compactMap { IPAddress(bytes: $0) } }
  /// Subject alternative names of type mail address, as the bytes they are.
  public var emails: [[UInt8]] { otherNames(GEN_EMAIL) }

  public var commonNames: [[UInt8]] { subjectParts(NID_commonName) }
  public var organizations: [[UInt8]] { subjectParts(NID_organizationName) }

  /// The object identifiers of its extensions, as dotted numbers.
  public var extensionIDs: [String] {
    (0..<max(0, X509_get_ext_count(handle.pointer))).map { index in
      var text = [CChar](repeating: 0, count: 256)
      OBJ_obj2txt(&text, 256, X509_EXTENSION_get_object(X509_get_ext(handle.pointer, index)), 1)
      return String(decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
  }

  private func subjectParts(_ type: Int32) -> [[UInt8]] {
    let name = X509_get_subject_name(handle.pointer)
    defer { ERR_clear_error() }
    return (0..<max(0, X509_NAME_entry_count(name))).compactMap { index in
      let entry = X509_NAME_get_entry(name, index)
      guard OBJ_obj2nid(X509_NAME_ENTRY_get_object(entry)) == type else { return nil }
      var text: UnsafeMutablePointer<UInt8>?
      let count = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(entry))
      defer { CRYPTO_free(text, #file, #line) }
      return count < 0 ? nil : Array(UnsafeBufferPointer(start: text, count: Int(count)))
    }
  }

  private func otherNames(_ type: Int32) -> [[UInt8]] {
    guard hasOtherNames, let raw = X509_get_ext_d2i(handle.pointer, NID_subject_alt_name, nil, nil) else { return [] }
    let names = OpaquePointer(raw)
    defer { cossl_names_free(names) }
    var found: [[UInt8]] = []
    for index in 0..<cossl_name_count(names) {
      var count: Int32 = 0
      guard let name = cossl_name_at(names, index), cossl_name_type(name) == type,
        let bytes = cossl_other_name_bytes(name, &count)
      else { continue }
      found.append(Array(UnsafeBufferPointer(start: bytes, count: Int(count))))
    }
    return found
  }
}

extension IPAddress {
  /// Returns this address's network in CIDR notation. `bits` is capped at the address's length.
  public func network(bits: UInt8) -> String {
    var bytes = self.bytes
    let kept = min(Int(bits), bytes.count * 8)
    for index in bytes.indices {
      let keptInByte = min(8, max(0, kept - index * 8))
      bytes[index] &= UInt8(truncatingIfNeeded: 0xFF00 >> keptInByte)
    }
    return "\(IPAddress(bytes: bytes) ?? self)/\(kept)"
  }
}
