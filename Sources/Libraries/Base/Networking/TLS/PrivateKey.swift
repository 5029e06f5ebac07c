import COpenSSL
import Glibc
import Primitives

/// Owns an OpenSSL key. Keys are immutable once made, and OpenSSL lets threads share them.
final class KeyHandle: @unchecked Sendable {
  let pointer: OpaquePointer
  init(owning pointer: OpaquePointer) { self.pointer = pointer }
  deinit { EVP_PKEY_free(pointer) }

  /// Refuses what is not an elliptic curve of 256 bits or more, or RSA of 2048 or more.
  func checkStrength() throws(CertificateError) {
    let bits = Int(EVP_PKEY_get_bits(pointer))
    if EVP_PKEY_is_a(pointer, "EC") == 1 {
      guard bits >= 256 else { throw .weakKey("an elliptic curve of \(bits) bits; 256 are needed") }
    } else if EVP_PKEY_is_a(pointer, "RSA") == 1 {
      guard bits >= TLSLimits.rsaBitsMin else {
        throw .weakKey("RSA of \(bits) bits; \(TLSLimits.rsaBitsMin) are needed")
      }
    } else {
      throw .weakKey("neither an elliptic curve nor RSA")
    }
  }
}

/// A private key: ECDSA P-256 when it is made here; operators' files may also hold RSA of at least 2048 bits.
public struct PrivateKey: Sendable {
  let handle: KeyHandle

  /// A new P-256 key.
  public static func generate() -> PrivateKey {
    guard let key = cossl_generate_p256() else { preconditionFailure("P-256 is not available in this OpenSSL") }
    return PrivateKey(handle: KeyHandle(owning: key))
  }

  /// Derives a P-256 key deterministically from the seed, which is therefore as secret as the key.
  public init(seed: [UInt8]) {
    var scalar = HKDF.derive(material: seed, salt: [], info: Array("mesh-node key of a seed".utf8), count: 32)
    // Force the scalar to be above zero and below the order of the curve.
    scalar[0] = scalar[0] & 0x3F | 0x40
    // An ECPrivateKey (RFC 5915) without its public key, which OpenSSL computes.
    let head: [UInt8] = [0x30, 0x31, 0x02, 0x01, 0x01, 0x04, 0x20]
    let curve: [UInt8] = [0xA0, 0x0A, 0x06, 0x08, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 0x03, 0x01, 0x07]
    guard let key = parseDER(head + scalar + curve, { d2i_PrivateKey(EVP_PKEY_EC, nil, $0, $1) }) else {
      preconditionFailure("P-256 is not available in this OpenSSL")
    }
    handle = KeyHandle(owning: key.value)
  }

  init(handle: KeyHandle) { self.handle = handle }

  /// Reads an unencrypted PEM key.
  public init(pem: [UInt8]) throws(CertificateError) {
    guard pem.count <= TLSLimits.pemBytesMax else {
      throw .tooLarge("the private key file", bytesMax: TLSLimits.pemBytesMax)
    }
    // Without a callback of our own, OpenSSL would ask the terminal for a passphrase.
    let key = try PEMFile.withInput(pem, of: .privateKey) { PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in -1 }, nil) }
    ERR_clear_error()
    guard let key, let pointer = key else { throw .malformed("the private key") }
    handle = KeyHandle(owning: pointer)
    try handle.checkStrength()
  }

  public init(contentsOf path: String) throws(CertificateError) { try self.init(pem: PEMFile.read(path)) }

  /// Creates a PEM file (PKCS #8) with permission 0600; never replaces one.
  public func store(at path: String) throws(SystemError) {
    // The outer optional is nil if the key cannot be encoded. The inner one holds the error of writing the file, if any.
    let failure = PEMFile.withOutput(of: { PEM_write_bio_PrivateKey($0, handle.pointer, nil, nil, 0, nil, nil) }) {
      bytes -> SystemError? in
      do throws(SystemError) {
        try PEMFile.create(path, bytes)
        return nil
      } catch {
        return error
      }
    }
    guard let failure else { throw SystemError("write \(path)", code: EIO) }
    if let failure { throw failure }
  }

  /// PKCS #8 in DER, for the process that the key belongs to.
  public var pkcs8: [UInt8] {
    PEMFile.withOutput(of: { i2d_PKCS8PrivateKey_bio($0, handle.pointer, nil, nil, 0, nil, nil) }) { Array($0) } ?? []
  }

  public var publicKey: PublicKey {
    guard let key = PublicKey(of: handle) else { preconditionFailure("a private key has a public key") }
    return key
  }

  /// An ECDSA (or RSA) signature over SHA-256 of the message, DER-encoded.
  public func sign(_ message: [UInt8]) -> [UInt8] {
    guard let context = EVP_MD_CTX_new() else { preconditionFailure("out of memory") }
    defer { EVP_MD_CTX_free(context) }
    var count = 0
    guard EVP_DigestSignInit(context, nil, SHA256.algorithm, nil, handle.pointer) == 1,
      EVP_DigestSign(context, nil, &count, message, message.count) == 1
    else { preconditionFailure("signing failed: \(OpenSSLErrors.words())") }
    var signature = [UInt8](repeating: 0, count: count)
    let done = EVP_DigestSign(context, &signature, &count, message, message.count)
    precondition(done == 1, "signing failed: \(OpenSSLErrors.words())")
    return Array(signature.prefix(count))
  }

  /// The ECDH secret; nil unless both keys are of one curve.
  public func sharedSecret(with peer: PublicKey) -> [UInt8]? {
    guard let context = EVP_PKEY_CTX_new(handle.pointer, nil) else { return nil }
    defer {
      EVP_PKEY_CTX_free(context)
      ERR_clear_error()
    }
    var count = 0
    guard EVP_PKEY_derive_init(context) == 1, EVP_PKEY_derive_set_peer(context, peer.handle.pointer) == 1,
      EVP_PKEY_derive(context, nil, &count) == 1
    else { return nil }
    var secret = [UInt8](repeating: 0, count: count)
    return EVP_PKEY_derive(context, &secret, &count) == 1 ? Array(secret.prefix(count)) : nil
  }
}

/// A public key, compared by its DER form (`SubjectPublicKeyInfo`).
public struct PublicKey: Hashable, Sendable {
  let handle: KeyHandle
  public let der: [UInt8]

  init?(of handle: KeyHandle) {
    guard let der = P256Encoding.der(of: handle) ?? Self.encoded(handle) else { return nil }
    self.handle = handle
    self.der = der
  }

  static func encoded(_ handle: KeyHandle) -> [UInt8]? {
    var encoded: UnsafeMutablePointer<UInt8>?
    let count = i2d_PUBKEY(handle.pointer, &encoded)
    guard count > 0, let encoded else { return nil }
    defer { CRYPTO_free(encoded, #file, #line) }
    return Array(UnsafeBufferPointer(start: encoded, count: Int(count)))
  }

  /// Reads a DER key; weak and unknown kinds are refused.
  public init(der: [UInt8]) throws(CertificateError) {
    guard der.count <= CertificateLimits.bytesMax else {
      throw .tooLarge("the public key", bytesMax: CertificateLimits.bytesMax)
    }
    guard let key = parseDER(der, { d2i_PUBKEY(nil, $0, $1) }) else { throw .malformed("the public key") }
    let handle = KeyHandle(owning: key.value)
    try handle.checkStrength()
    // Re-encode and compare, so that trailing bytes or another encoding cannot make one key look like two.
    guard let parsed = PublicKey(of: handle), parsed.der == der else { throw .malformed("the public key") }
    self = parsed
  }

  /// Whether the signature over SHA-256 of the message was made with this key's private half.
  public func isValid(_ signature: [UInt8], for message: [UInt8]) -> Bool {
    guard let context = EVP_MD_CTX_new() else { return false }
    defer {
      EVP_MD_CTX_free(context)
      ERR_clear_error()
    }
    return EVP_DigestVerifyInit(context, nil, SHA256.algorithm, nil, handle.pointer) == 1
      && EVP_DigestVerify(context, signature, signature.count, message, message.count) == 1
  }

  public static func == (a: PublicKey, b: PublicKey) -> Bool { a.der == b.der }
  public func hash(into hasher: inout Hasher) { hasher.combine(der) }
}
