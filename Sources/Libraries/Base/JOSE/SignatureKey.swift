import COpenSSL

/// An RSA (PKCS #1 v1.5) or ECDSA key from DER or PEM, for signatures outside tokens.
public final class SignatureKey {
  public enum Digest: String, Sendable { case sha1, sha224, sha256, sha384, sha512 }

  /// The longest key that is allowed has some 6,400 bytes as PEM.
  private static let bytesMax = 8_192

  private let key: OpaquePointer

  /// - Parameter bytes: a SubjectPublicKeyInfo, or a private key that is not encrypted.
  public init?(_ bytes: [UInt8], isPEM: Bool, isPrivate: Bool) {
    defer { ERR_clear_error() }
    guard (1...Self.bytesMax).contains(bytes.count) else { return nil }
    let read = bytes.withUnsafeBytes { text -> OpaquePointer? in
      guard let source = BIO_new_mem_buf(text.baseAddress, Int32(text.count)) else { return nil }
      defer { BIO_free(source) }
      guard isPEM else { return isPrivate ? d2i_PrivateKey_bio(source, nil) : d2i_PUBKEY_bio(source, nil) }
      // Without a callback OpenSSL would ask the terminal for a password.
      if isPrivate { return PEM_read_bio_PrivateKey(source, nil, { _, _, _, _ in -1 }, nil) }
      return PEM_read_bio_PUBKEY(source, nil, { _, _, _, _ in -1 }, nil)
    }
    guard let read else { return nil }
    guard Self.isBounded(read) else {
      EVP_PKEY_free(read)
      return nil
    }
    key = read
  }

  deinit { EVP_PKEY_free(key) }

  /// Checks the key's size: OpenSSL cannot be interrupted, and a forged key's parameters may exceed its modulus.
  private static func isBounded(_ key: OpaquePointer) -> Bool {
    if EVP_PKEY_is_a(key, "EC") == 1 { return true }
    let names = ["n", "e", "d"] + (1...5).flatMap { ["rsa-factor\($0)", "rsa-exponent\($0)"] }
    return EVP_PKEY_is_a(key, "RSA") == 1
      && names.allSatisfy { name in
        var number: OpaquePointer?
        defer { BN_clear_free(number) }
        return EVP_PKEY_get_bn_param(key, name, &number) != 1 || Int(BN_num_bits(number)) <= PublicKey.rsaBitsMax
      }
  }

  public func verify(_ signature: [UInt8], of text: [UInt8], _ digest: Digest) -> Bool {
    withContext { context in
      EVP_DigestVerifyInit_ex(context, nil, digest.rawValue, nil, nil, key, nil) == 1
        && EVP_DigestVerify(context, signature, signature.count, text, text.count) == 1
    }
  }

  public func sign(_ text: [UInt8], _ digest: Digest) -> [UInt8]? {
    var count = max(0, Int(EVP_PKEY_get_size(key)))
    var signature = [UInt8](repeating: 0, count: count)
    let isSigned = withContext { context in
      EVP_DigestSignInit_ex(context, nil, digest.rawValue, nil, nil, key, nil) == 1
        && EVP_DigestSign(context, &signature, &count, text, text.count) == 1
    }
    return isSigned ? Array(signature.prefix(count)) : nil
  }

  private func withContext(_ body: (OpaquePointer) -> Bool) -> Bool {
    guard let context = EVP_MD_CTX_new() else { return false }
    defer {
      EVP_MD_CTX_free(context)
      // Clear OpenSSL's error queue, or the thread's next TLS call would see a stale error.
      ERR_clear_error()
    }
    return body(context)
  }
}
