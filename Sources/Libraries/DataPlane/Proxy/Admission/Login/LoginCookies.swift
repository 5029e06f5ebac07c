import Networking
import Primitives
import SnapshotModel
import Traffic
import WebAssembly

/// Encrypts, decrypts and names the cookies of one login policy. Not thread-safe.
///
/// An encrypted value is the Base64 of a nonce followed by AES-256-GCM ciphertext. The plaintext is one `Packing` byte followed
/// by the content. The cookie's purpose, the provider, the client ID and the cookie's domain are authenticated as associated
/// data. Each policy has its own key.
final class LoginCookies {
  enum Purpose: UInt8 { case session, attempt, idToken, target }
  private enum Packing: UInt8 { case plain, deflated }

  let key: [UInt8]
  private let cipher: AEAD
  private let oidc: OpenIDLogin
  private let name: String

  init(policy: String, _ oidc: OpenIDLogin, key: [UInt8]) {
    self.key = key
    self.oidc = oidc
    cipher = AEAD(key: key)
    name = Self.name(of: policy)
  }

  /// The name prefix of a policy's cookies.
  static func name(of policy: String) -> String {
    RequestCookies.loginPrefix + hexString(SHA256.hash(Array(policy.utf8)).prefix(4))
  }

  // MARK: Values

  private func binding(_ purpose: Purpose, _ host: String) -> [UInt8] {
    var writer = ByteWriter()
    writer.uint8(purpose.rawValue)
    for text in [oidc.issuer, oidc.clientID, oidc.cookieDomain ?? host] { writer.string(text) }
    return writer.bytes
  }

  func seal(_ content: [UInt8], as purpose: Purpose, host: String) -> String {
    // A login attempt contains client-controlled data, so it is not compressed before encryption.
    let packed: [UInt8]? = purpose == .attempt ? nil : Zlib.system?.compress(content)
    let plain: [UInt8] = [(packed == nil ? Packing.plain : Packing.deflated).rawValue] + (packed ?? content)
    let nonce: [UInt8] = secureRandom(count: AEAD.nonceBytes)
    return Base64.encode(nonce + cipher.seal(plain, nonce: nonce, authenticating: binding(purpose, host)), .url)
  }

  func open(_ value: [UInt8], as purpose: Purpose, host: String) -> [UInt8]? {
    guard let sealed = Base64.decode(value.span, .url),
      let plain = cipher.open(
        sealed.dropFirst(AEAD.nonceBytes), nonce: sealed.prefix(AEAD.nonceBytes), authenticating: binding(purpose, host))
    else { return nil }
    let content: [UInt8] = Array(plain.dropFirst())
    if plain.first == Packing.plain.rawValue { return content }
    return try? Zlib.system?.inflate(content, .zlib, limit: LoginLimits.sessionBytesMax)
  }

  private func header(_ name: String, _ value: String, path: String, seconds: UInt64, _ sameSite: OpenIDLogin.SameSite)
    -> String
  {
    let domain: String = oidc.cookieDomain.map { "; Domain=\($0)" } ?? ""
    return "\(name)=\(value); Path=\(path); Max-Age=\(seconds)\(domain); Secure; HttpOnly; SameSite=\(sameSite.rawValue)"
  }

  // MARK: Sessions

  /// Reassembles the encrypted session. The first cookie holds the part count, so stale extra parts are ignored.
  func sessionValue(in cookies: RequestCookies) -> [UInt8]? {
    guard let first = cookies["\(name)-0"], let digit = first.first else { return nil }
    let count = Int(digit) - Int(ASCII.zero)
    guard (1...LoginLimits.cookiePartsMax).contains(count) else { return nil }
    return (1..<count).reduce(into: Array(first.dropFirst())) { $0 += cookies["\(name)-\($1)"] ?? [] }
  }

  /// The values of `Set-Cookie`; nil for a session that does not fit.
  ///
  /// - Parameter sent: the request's cookies. Session parts among them that the new session does not need are cleared.
  func headers(for session: LoginSession, host: String, replacing sent: RequestCookies, at now: UInt64) -> [String]? {
    let content: [UInt8] = session.bytes
    let value: [UInt8] = Array(seal(content, as: .session, host: host).utf8)
    let size: Int = LoginLimits.cookieBytesMax
    let count: Int = value.count / size + 1
    guard count <= LoginLimits.cookiePartsMax, content.count <= LoginLimits.sessionBytesMax else { return nil }
    let text: [UInt8] = Array("\(count)".utf8) + value
    let parts: [String] = (0..<count).map { part in
      let piece = String(decoding: text.dropFirst(part * size).prefix(size), as: UTF8.self)
      return header("\(name)-\(part)", piece, path: "/", seconds: session.ends - min(now, session.ends), oidc.sameSite)
    }
    return parts + clearing(from: count, of: sent)
  }

  /// Clears the parts of a session that a request has sent.
  func clearing(from first: Int = 0, of sent: RequestCookies) -> [String] {
    (first..<LoginLimits.cookiePartsMax).map { "\(name)-\($0)" }.filter { sent[$0] != nil }
      .map { header($0, "", path: "/", seconds: 0, oidc.sameSite) }
  }

  // MARK: Attempts

  private func attemptName(_ challenge: String) -> String { "\(name)-a\(challenge.prefix(12))" }

  /// The `Set-Cookie` value for a login attempt. The cookie is sent only to the callback, even cross-site.
  ///
  /// - Parameter verifier: the PKCE code verifier; nil clears the cookie.
  func attemptHeader(challenge: String, verifier: String?) -> String {
    let seconds = verifier == nil ? 0 : oidc.attemptSeconds
    let sameSite = oidc.sameSite == .strict ? .lax : oidc.sameSite
    return header(attemptName(challenge), verifier ?? "", path: oidc.callbackPath, seconds: seconds, sameSite)
  }

  /// The attempt's PKCE code verifier; nil if a different browser started the attempt.
  func verifier(of attempt: LoginAttempt, in cookies: RequestCookies) -> String? {
    let verifier: String? = cookies[attemptName(attempt.challenge)].map { String(decoding: $0, as: UTF8.self) }
    return verifier.flatMap { Self.challenge(of: $0) == attempt.challenge ? $0 : nil }
  }

  /// Derives the PKCE code challenge from the verifier (RFC 7636 4.2).
  static func challenge(of verifier: String) -> String { Base64.encode(SHA256.hash(Array(verifier.utf8)), .url) }
  static func nonce(of verifier: String) -> String { challenge(of: "nonce \(verifier)") }

  // MARK: Links that are too long for `state`

  /// The cookie for a return URL too long for `state`; nil if it is not needed or does not fit. All attempts share one cookie, so
  /// that abandoned ones do not pile up.
  func targetHeader(_ target: String, of attempt: LoginAttempt, host: String) -> String? {
    guard target != attempt.target, LoginAttempt.isLocal(target) else { return nil }
    let value: String = seal(Array((attempt.challenge + target).utf8), as: .target, host: host)
    guard value.utf8.count <= LoginLimits.cookieBytesMax else { return nil }
    return header(
      "\(name)-to", value, path: oidc.callbackPath, seconds: oidc.attemptSeconds,
      oidc.sameSite == .strict ? .lax : oidc.sameSite)
  }

  func target(of attempt: LoginAttempt, in cookies: RequestCookies, host: String) -> String {
    guard let content = cookies["\(name)-to"].flatMap({ open(Array($0), as: .target, host: host) }),
      content.starts(with: attempt.challenge.utf8)
    else { return attempt.target }
    return String(decoding: content.dropFirst(attempt.challenge.utf8.count), as: UTF8.self)
  }

  // MARK: The ID token for the logout

  /// Once encrypted, the longest ID token hint needs two cookies.
  private var idTokenNames: [String] { ["\(name)-id", "\(name)-id1"] }

  /// The `Set-Cookie` values that store the ID token, or that clear it if it is nil or too long.
  func idTokenHeaders(_ token: String?, host: String) -> [String] {
    let size: Int = LoginLimits.cookieBytesMax
    var value: [UInt8] = []
    if let token, token.utf8.count <= LoginLimits.logoutHintBytesMax {
      value = Array(seal(Array(token.utf8), as: .idToken, host: host).utf8)
    }
    if value.count > size * idTokenNames.count { value = [] }
    return idTokenNames.enumerated().map { part, name in
      let piece = String(decoding: value.dropFirst(part * size).prefix(size), as: UTF8.self)
      return header(name, piece, path: oidc.logoutPath, seconds: piece.isEmpty ? 0 : oidc.refreshSeconds, oidc.sameSite)
    }
  }

  func idToken(in cookies: RequestCookies, host: String) -> String? {
    let value: [UInt8] = idTokenNames.flatMap { Array(cookies[$0] ?? []) }
    return open(value, as: .idToken, host: host).map { String(decoding: $0, as: UTF8.self) }
  }
}
