import COpenSSL

/// The MySQL authentication methods, which hash the password with the server's 20-byte challenge.
enum MySQLPassword: String {
  case native = "mysql_native_password"
  case cachingSHA2 = "caching_sha2_password"

  /// Returns a digest that proves knowledge of the password, or no bytes for an empty password.
  func proof(_ password: String, challenge: [UInt8]) -> [UInt8] {
    guard !password.isEmpty else { return [] }
    let once = digest(Array(password.utf8))
    let twice = digest(once)
    let mask =
      switch self {
      case .native: digest(challenge + twice)
      case .cachingSHA2: digest(twice + challenge)
      }
    return zip(once, mask).map { $0 ^ $1 }
  }

  /// Encrypts the password for `caching_sha2_password` full authentication: masks it with the challenge, then applies RSA-OAEP
  /// with the server's public key. Returns nil if the key is unusable.
  static func sealed(_ password: String, challenge: [UInt8], publicKey pem: [UInt8]) -> [UInt8]? {
    guard !challenge.isEmpty, let source = BIO_new_mem_buf(pem, Int32(clamping: pem.count)) else { return nil }
    defer { BIO_free(source) }
    guard let key = PEM_read_bio_PUBKEY(source, nil, nil, nil) else { return nil }
    defer { EVP_PKEY_free(key) }
    guard let context = EVP_PKEY_CTX_new(key, nil) else { return nil }
    defer { EVP_PKEY_CTX_free(context) }
    let text = Array(password.utf8) + [0]
    let masked = text.indices.map { text[$0] ^ challenge[$0 % challenge.count] }
    var count = 0
    guard EVP_PKEY_encrypt_init(context) == 1,
      EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_OAEP_PADDING) == 1,
      EVP_PKEY_encrypt(context, nil, &count, masked, masked.count) == 1
    else { return nil }
    var sealed = [UInt8](repeating: 0, count: count)
    guard EVP_PKEY_encrypt(context, &sealed, &count, masked, masked.count) == 1 else { return nil }
    return Array(sealed.prefix(count))
  }

  private func digest(_ bytes: [UInt8]) -> [UInt8] {
    let algorithm = self == .native ? EVP_sha1() : EVP_sha256()
    var digest = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
    var count: UInt32 = 0
    EVP_Digest(bytes, bytes.count, &digest, &count, algorithm, nil)
    return Array(digest.prefix(Int(count)))
  }
}
