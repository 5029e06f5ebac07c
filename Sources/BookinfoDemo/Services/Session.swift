import COpenSSL
import HTTPCodec
import Primitives

/// Signs and checks the session cookie: `<name>.<HMAC-SHA-256 of name>`, both in base64url (RFC 4648 5).
struct SessionSigner: Sendable {
  static let cookieName = "session"
  private let key: [UInt8]

  /// A key given by the operator lets several product pages share their sessions.
  init(secret: String) { key = Array(secret.utf8) }

  /// Creates a signer with a random key, so its sessions are valid only in this process.
  static func random() -> SessionSigner? {
    var key = [UInt8](repeating: 0, count: 32)
    guard RAND_bytes(&key, Int32(key.count)) == 1 else { return nil }
    return SessionSigner(key: key)
  }

  private init(key: [UInt8]) { self.key = key }

  /// The cookie value that names `user`.
  func cookie(for user: String) -> String {
    let name = Array(user.utf8)
    return Base64.encode(name, .url) + "." + Base64.encode(signature(of: name), .url)
  }

  /// The user a cookie value names; nil when it was not made by this key.
  func user(fromCookie value: some StringProtocol) -> String? {
    let parts = value.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
      .map { Base64.decode(String(decoding: $0, as: UTF8.self), .url) }
    guard parts.count == 2, let name = parts[0], let signature = parts[1] else { return nil }
    let expected = self.signature(of: name)
    guard signature.count == expected.count, CRYPTO_memcmp(signature, expected, expected.count) == 0 else { return nil }
    return String(validating: name, as: UTF8.self)
  }

  /// The user of a request's session, nil without one.
  func user(of headers: [HTTPField]) -> String? {
    for field in headers where field.name == "cookie" {
      for pair in field.value.split(separator: ";") {
        let halves = pair.drop(while: { $0 == " " }).split(separator: "=", maxSplits: 1)
        guard halves.count == 2, halves[0] == Self.cookieName else { continue }
        if let user = user(fromCookie: halves[1]) { return user }
      }
    }
    return nil
  }

  private func signature(of bytes: [UInt8]) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: 32)
    var count: UInt32 = 0
    HMAC(EVP_sha256(), key, Int32(key.count), bytes, bytes.count, &digest, &count)
    return digest
  }
}
