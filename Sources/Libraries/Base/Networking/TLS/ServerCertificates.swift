import COpenSSL
import Primitives

// Keys, CSRs and helpers for server certificates that an external CA issues.

public enum KeyKind: Hashable, Sendable {
  case rsa(bits: Int)
  case ellipticCurve(bits: Int)
}

extension PrivateKey {
  public init(generating kind: KeyKind) throws(CertificateError) {
    let isRSA = if case .rsa = kind { true } else { false }
    let context = EVP_PKEY_CTX_new_from_name(nil, isRSA ? "RSA" : "EC", nil)
    defer { EVP_PKEY_CTX_free(context) }
    guard EVP_PKEY_keygen_init(context) == 1 else { throw .refused(OpenSSLErrors.words()) }
    let sized: Int32 =
      switch kind {
      case .rsa(let bits): EVP_PKEY_CTX_set_rsa_keygen_bits(context, Int32(clamping: bits))
      case .ellipticCurve(let bits): EVP_PKEY_CTX_set_group_name(context, "P-\(bits)")
      }
    var key: OpaquePointer?
    guard sized == 1, EVP_PKEY_generate(context, &key) == 1, let key else { throw .refused(OpenSSLErrors.words()) }
    self.init(handle: KeyHandle(owning: key))
  }

  public var kind: KeyKind {
    let bits = Int(EVP_PKEY_get_bits(handle.pointer))
    return EVP_PKEY_is_a(handle.pointer, "RSA") == 1 ? .rsa(bits: bits) : .ellipticCurve(bits: bits)
  }

  /// Encodes the key as unencrypted PEM: PKCS #8 if `isPKCS8`, and otherwise PKCS #1 or SEC 1.
  public func pem(isPKCS8: Bool = true) -> [UInt8] {
    let write = isPKCS8 ? PEM_write_bio_PrivateKey : PEM_write_bio_PrivateKey_traditional
    return PEMFile.withOutput(of: { write($0, handle.pointer, nil, nil, 0, nil, nil) }) { Array($0) } ?? []
  }

  /// The members of its public JWK that make the thumbprint (RFC 7638); nil unless it signs by RS256 or ES256.
  public var webKey: [String: String]? {
    func number(_ name: String, bytes: Int? = nil) -> String {
      var value: OpaquePointer?
      defer { BN_free(value) }
      return EVP_PKEY_get_bn_param(handle.pointer, name, &value) == 1 ? Base64.encode(Self.bytes(of: value, bytes), .url) : ""
    }
    switch kind {
    case .rsa: return ["kty": "RSA", "n": number("n"), "e": number("e")]
    case .ellipticCurve(256): return ["kty": "EC", "crv": "P-256", "x": number("qx", bytes: 32), "y": number("qy", bytes: 32)]
    case .ellipticCurve: return nil
    }
  }

  /// Signs the message, and returns the signature in JWS format (RFC 7518 3.3, 3.4).
  public func webSignature(of message: [UInt8]) -> [UInt8] {
    let signature = sign(message)
    guard case .ellipticCurve = kind, let pair = parseDER(signature, { d2i_ECDSA_SIG(nil, $0, $1) })?.value else {
      return signature
    }
    defer { ECDSA_SIG_free(pair) }
    return Self.bytes(of: ECDSA_SIG_get0_r(pair), 32) + Self.bytes(of: ECDSA_SIG_get0_s(pair), 32)
  }

  private static func bytes(of number: OpaquePointer?, _ count: Int?) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count ?? (Int(BN_num_bits(number)) + 7) / 8)
    BN_bn2binpad(number, &bytes, Int32(bytes.count))
    return bytes
  }

  /// A PKCS #10 request in DER.
  ///
  /// - Parameter names: DNS names and IP addresses.
  public func certificateRequest(for names: [String], commonName: String?) throws(CertificateError) -> [UInt8] {
    guard let request = X509_REQ_new() else { throw .refused("out of memory") }
    defer { X509_REQ_free(request) }
    var done = X509_REQ_set_version(request, 0) & X509_REQ_set_pubkey(request, handle.pointer)
    // X.520 limits the common name to 64 bytes.
    let subject = commonName.flatMap { $0.utf8.count <= 64 ? Array($0.utf8) : nil }
    if let subject {
      let utf8Encoding: Int32 = 0x1000  // MBSTRING_UTF8
      done &= X509_NAME_add_entry_by_txt(
        X509_REQ_get_subject_name(request), "CN", utf8Encoding, subject, Int32(subject.count), -1, 0)
    }
    // With an empty subject, the alternative names must be marked critical (RFC 5280 §4.2.1.6).
    let list = X509V3_EXT_conf_nid(
      nil, nil, NID_subject_alt_name, (subject == nil ? "critical," : "") + (try alternativeNames(names)))
    defer { X509_EXTENSION_free(list) }
    guard done & cossl_request_add_extension(request, list) == 1, X509_REQ_sign(request, handle.pointer, SHA256.algorithm) > 0
    else { throw .refused(OpenSSLErrors.words()) }
    return PEMFile.withOutput(of: { i2d_X509_REQ_bio($0, request) }) { Array($0) } ?? []
  }

  /// Creates a self-signed certificate that is valid for a day.
  ///
  /// - Parameter proof: the key authorization that it proves by TLS-ALPN-01 (RFC 8737).
  public func selfSigned(for names: [String], proof: String? = nil, now: Int64) throws(CertificateError) -> Certificate {
    let draft = try CertificateDraft(key: publicKey)
    try draft.setSubject(commonName: "mesh-node temporary certificate")
    try draft.setValidity(from: now - TLSLimits.certificateBackdateSeconds, until: now + 86_400)
    try draft.setIssuer(nil)
    try draft.add("subjectAltName", try alternativeNames(names), issuer: nil)
    if let proof {
      let digest = hexString(SHA256.hash(Array(proof.utf8)))
      try draft.add("1.3.6.1.5.5.7.1.31", "critical,ASN1:FORMAT:HEX,OCTETSTRING:\(digest)", issuer: nil)
    }
    return try draft.sign(with: self)
  }

  /// Formats the SANs in OpenSSL's configuration syntax, where a comma in a name would start another name.
  private func alternativeNames(_ names: [String]) throws(CertificateError) -> String {
    guard !names.contains(where: { $0.contains(",") }) else { throw .unsupportedName }
    return names.map { (AddressForm.isAddress($0) ? "IP:" : "DNS:") + $0 }.joined(separator: ",")
  }
}

extension Certificate {
  /// DNS names in lower case, and IP addresses.
  public var serverNames: Set<String> {
    var found = Set(dnsNames.map { String(decoding: $0.map(ASCII.lowercased), as: UTF8.self) })
    guard let names = X509_get_ext_d2i(handle.pointer, NID_subject_alt_name, nil, nil).map({ OpaquePointer($0) }) else {
      return found
    }
    defer { cossl_names_free(names) }
    for index in 0..<cossl_name_count(names) {
      var count: Int32 = 0
      guard let name = cossl_name_at(names, index), cossl_name_type(name) == GEN_IPADD,
        let bytes = cossl_other_name_bytes(name, &count),
        let address = AddressForm.text(of: Array(UnsafeBufferPointer(start: bytes, count: Int(count))))
      else { continue }
      found.insert(address)
    }
    return found
  }

  public var authorityKeyIdentifier: [UInt8]? {
    guard let value = X509_get0_authority_key_id(handle.pointer), let bytes = ASN1_STRING_get0_data(value) else { return nil }
    return Array(UnsafeBufferPointer(start: bytes, count: Int(ASN1_STRING_length(value))))
  }
}
