import COpenSSL

/// A server's key pair.
final class RSAKey: @unchecked Sendable {
  private let key: OpaquePointer
  let publicPEM: [UInt8]

  struct Failure: Error {}

  init() throws {
    guard let context = EVP_PKEY_CTX_new_id(EVP_PKEY_RSA, nil) else { throw Failure() }
    defer { EVP_PKEY_CTX_free(context) }
    var made: OpaquePointer?
    guard EVP_PKEY_keygen_init(context) == 1, EVP_PKEY_CTX_set_rsa_keygen_bits(context, 2048) == 1,
      EVP_PKEY_keygen(context, &made) == 1, let made, let output = BIO_new(BIO_s_mem())
    else { throw Failure() }
    defer { BIO_free(output) }
    var text: UnsafeMutablePointer<CChar>?
    guard PEM_write_bio_PUBKEY(output, made) == 1 else { throw Failure() }
    let count = cossl_bio_bytes(output, &text)
    publicPEM = UnsafeRawBufferPointer(start: text, count: count).map(\.self)
    key = made
  }

  deinit { EVP_PKEY_free(key) }

  /// What was sealed for it; empty when it was not.
  func open(_ sealed: [UInt8]) -> [UInt8] {
    guard let context = EVP_PKEY_CTX_new(key, nil) else { return [] }
    defer { EVP_PKEY_CTX_free(context) }
    var plain = [UInt8](repeating: 0, count: 512)
    var count = plain.count
    guard EVP_PKEY_decrypt_init(context) == 1, EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_OAEP_PADDING) == 1,
      EVP_PKEY_decrypt(context, &plain, &count, sealed, sealed.count) == 1
    else { return [] }
    return Array(plain.prefix(count))
  }
}
