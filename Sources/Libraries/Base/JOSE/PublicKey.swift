import COpenSSL

/// A key that signatures are checked with, as OpenSSL holds it.
final class PublicKey: @unchecked Sendable {
  // The key is never modified after creation, so OpenSSL allows concurrent use.
  private let key: OpaquePointer

  /// An RSA key of fewer bits can be factored by whoever pays for it (NIST SP 800-131A).
  static let rsaBitsMin = 2048
  /// Checking a signature takes time that grows with the square of the length.
  static let rsaBitsMax = 8192

  private init(_ key: OpaquePointer) { self.key = key }
  deinit { EVP_PKEY_free(key) }

  static func rsa(modulus: [UInt8], exponent: [UInt8]) -> PublicKey? {
    guard let key = cossl_rsa_public_key(modulus, modulus.count, exponent, exponent.count) else { return nil }
    let made = PublicKey(key)
    return (rsaBitsMin...rsaBitsMax).contains(Int(EVP_PKEY_get_bits(key))) ? made : nil
  }

  /// - Parameter curve: `P-256`, `P-384` or `P-521`.
  static func elliptic(curve: String, x: [UInt8], y: [UInt8]) -> PublicKey? {
    // The leading 4 marks an uncompressed point (SEC 1, 2.3.3).
    let point = [4] + x + y
    return cossl_ec_public_key(curve, point, point.count).map(PublicKey.init)
  }

  static func ed25519(_ bytes: [UInt8]) -> PublicKey? {
    EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nil, bytes, bytes.count).map(PublicKey.init)
  }

  func verify(_ signature: [UInt8], of message: ArraySlice<UInt8>, _ algorithm: SignatureAlgorithm) -> Bool {
    guard let context = EVP_MD_CTX_new() else { return false }
    defer {
      EVP_MD_CTX_free(context)
      // A failed verification leaves an entry in OpenSSL's error queue, which would confuse the thread's next TLS call.
      ERR_clear_error()
    }
    var parameters: OpaquePointer?
    guard EVP_DigestVerifyInit_ex(context, &parameters, algorithm.digest, nil, nil, key, nil) == 1 else { return false }
    switch algorithm {
    case .ps256, .ps384, .ps512:
      guard EVP_PKEY_CTX_set_rsa_padding(parameters, RSA_PKCS1_PSS_PADDING) == 1,
        EVP_PKEY_CTX_set_rsa_pss_saltlen(parameters, RSA_PSS_SALTLEN_DIGEST) == 1
      else { return false }
    default: break
    }
    return message.withUnsafeBufferPointer {
      EVP_DigestVerify(context, signature, signature.count, $0.baseAddress, $0.count) == 1
    }
  }

  /// Converts a raw ECDSA signature (r and s) to the DER form that OpenSSL expects (RFC 3279 2.2.3).
  static func encoded(ecdsa signature: [UInt8]) -> [UInt8]? {
    guard !signature.isEmpty, signature.count % 2 == 0, let pair = ECDSA_SIG_new() else { return nil }
    defer { ECDSA_SIG_free(pair) }
    let half = signature.count / 2
    let r = BN_bin2bn(Array(signature[..<half]), Int32(half), nil)
    let s = BN_bin2bn(Array(signature[half...]), Int32(half), nil)
    guard ECDSA_SIG_set0(pair, r, s) == 1 else {
      BN_free(r)
      BN_free(s)
      return nil
    }
    let count = Int(i2d_ECDSA_SIG(pair, nil))
    guard count > 0 else { return nil }
    return [UInt8](unsafeUninitializedCapacity: count) { buffer, written in
      var end = buffer.baseAddress
      written = Int(i2d_ECDSA_SIG(pair, &end))
    }
  }
}

enum MessageCode {
  /// HMAC of `message` (RFC 2104).
  static func hmac(_ message: ArraySlice<UInt8>, key: [UInt8], digest: String) -> [UInt8]? {
    var code = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
    let capacity = code.count
    var count = 0
    let done = message.withUnsafeBufferPointer { message in
      EVP_Q_mac(
        nil, "HMAC", nil, digest, nil, key, key.count, message.baseAddress, message.count, &code, capacity, &count)
    }
    return done == nil ? nil : Array(code.prefix(count))
  }
}
