import COpenSSL
import Primitives

/// Signs tokens with a private key. The key's type determines the algorithm (RFC 7518 3.1).
public final class TokenSigner: @unchecked Sendable {
  // The key is never modified after creation, so OpenSSL allows concurrent use.
  private let key: OpaquePointer
  private let algorithm: SignatureAlgorithm
  /// Bytes of each half of an ECDSA signature; nil for RSA.
  private let half: Int?
  /// The `kid` of the public key in a set built by `JSONWebKeySet.init(of:)`.
  public let keyID: String

  /// nil for a key that tokens cannot be signed with.
  ///
  /// - Parameter pkcs8: in DER.
  public init?(pkcs8: [UInt8]) {
    let key = pkcs8.withUnsafeBufferPointer { buffer in
      var start = buffer.baseAddress
      return d2i_AutoPrivateKey(nil, &start, buffer.count)
    }
    ERR_clear_error()
    guard let key else { return nil }
    guard let written = JSONWebKey.written(key), let name = written["kid"]?.string,
      let algorithm = written["alg"]?.string.flatMap(SignatureAlgorithm.init(rawValue:))
    else {
      EVP_PKEY_free(key)
      return nil
    }
    self.key = key
    self.algorithm = algorithm
    keyID = name
    half = EVP_PKEY_is_a(key, "EC") == 1 ? (Int(EVP_PKEY_get_bits(key)) + 7) / 8 : nil
  }

  deinit { EVP_PKEY_free(key) }

  /// A token in its compact form (RFC 7515 3.1); nil when memory is short.
  public func token(_ claims: [String: JSONValue]) -> [UInt8]? {
    let header = JSONValue.object([
      "alg": .string(algorithm.rawValue), "kid": .string(keyID), "typ": .string("JWT"),
    ])
    let signed: [UInt8] =
      Base64.encode(header.text.span, .url) + [ASCII.dot] + Base64.encode(JSONValue.object(claims).text.span, .url)
    return signature(of: signed).map { signed + [ASCII.dot] + Base64.encode($0.span, .url) }
  }

  private func signature(of message: [UInt8]) -> [UInt8]? {
    guard let context = EVP_MD_CTX_new() else { return nil }
    defer {
      EVP_MD_CTX_free(context)
      ERR_clear_error()
    }
    var count = 0
    guard EVP_DigestSignInit_ex(context, nil, algorithm.digest, nil, nil, key, nil) == 1,
      EVP_DigestSign(context, nil, &count, message, message.count) == 1
    else { return nil }
    var signature = [UInt8](repeating: 0, count: count)
    guard EVP_DigestSign(context, &signature, &count, message, message.count) == 1 else { return nil }
    signature.removeSubrange(count...)
    return half.map { Self.halves(of: signature, $0) } ?? signature
  }

  /// Converts OpenSSL's DER ECDSA signature to the raw r and s that a JWT uses (RFC 7518 3.4).
  private static func halves(of signature: [UInt8], _ half: Int) -> [UInt8]? {
    let pair = signature.withUnsafeBufferPointer { buffer in
      var start = buffer.baseAddress
      return d2i_ECDSA_SIG(nil, &start, buffer.count)
    }
    guard let pair else { return nil }
    defer { ECDSA_SIG_free(pair) }
    var halves = [UInt8](repeating: 0, count: 2 * half)
    let isWritten = halves.withUnsafeMutableBufferPointer { buffer in
      guard let start = buffer.baseAddress else { return false }
      return BN_bn2binpad(ECDSA_SIG_get0_r(pair), start, Int32(half)) == half
        && BN_bn2binpad(ECDSA_SIG_get0_s(pair), start + half, Int32(half)) == half
    }
    return isWritten ? halves : nil
  }
}

extension JSONWebKey {
  /// Returns the public key as a JWK whose id derives from the key. Nil for key types that cannot sign tokens.
  static func written(_ key: OpaquePointer) -> JSONValue? {
    var encoded: UnsafeMutablePointer<UInt8>?
    let count = i2d_PUBKEY(key, &encoded)
    guard count > 0, let encoded else { return nil }
    defer { CRYPTO_free(encoded, #file, #line) }
    var digest = [UInt8](repeating: 0, count: 32)
    guard EVP_Q_digest(nil, "SHA256", nil, encoded, Int(count), &digest, nil) == 1 else { return nil }
    func number(_ name: String, bytes: Int? = nil) -> JSONValue? {
      var number: OpaquePointer?
      guard EVP_PKEY_get_bn_param(key, name, &number) == 1, let number else { return nil }
      defer { BN_free(number) }
      var value = [UInt8](repeating: 0, count: bytes ?? (Int(BN_num_bits(number)) + 7) / 8)
      guard BN_bn2binpad(number, &value, Int32(value.count)) == value.count else { return nil }
      return .string(Base64.encode(value, .url))
    }
    var members: [String: JSONValue] = ["kid": .string(Base64.encode(digest, .url))]
    if EVP_PKEY_is_a(key, "RSA") == 1 {
      guard let modulus = number(OSSL_PKEY_PARAM_RSA_N), let exponent = number(OSSL_PKEY_PARAM_RSA_E) else { return nil }
      members.merge(["kty": .string("RSA"), "alg": .string("RS256"), "n": modulus, "e": exponent]) { $1 }
    } else {
      guard let (curve, algorithm, half) = curve(of: key), let x = number(OSSL_PKEY_PARAM_EC_PUB_X, bytes: half),
        let y = number(OSSL_PKEY_PARAM_EC_PUB_Y, bytes: half)
      else { return nil }
      members.merge(["kty": .string("EC"), "crv": .string(curve), "alg": .string(algorithm), "x": x, "y": y]) { $1 }
    }
    return .object(members)
  }

  private static func curve(of key: OpaquePointer) -> (name: String, algorithm: String, half: Int)? {
    var name = [CChar](repeating: 0, count: 64)
    guard EVP_PKEY_get_group_name(key, &name, name.count, nil) == 1 else { return nil }
    switch String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self) {
    case "prime256v1", "P-256": return ("P-256", "ES256", 32)
    case "secp384r1", "P-384": return ("P-384", "ES384", 48)
    case "secp521r1", "P-521": return ("P-521", "ES512", 66)
    default: return nil
    }
  }
}
