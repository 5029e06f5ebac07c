import JOSE
import Primitives
import SnapshotModel

/// Identifies a browser's login session, and stays the same across token refreshes.
public struct LoginID: Sendable, Hashable {
  public let high: UInt64
  public let low: UInt64

  public init(high: UInt64, low: UInt64) {
    self.high = high
    self.low = low
  }
}

/// The content of a login's cookie. Times are seconds since 1970.
public struct LoginSession: Sendable, Hashable {
  public let id: LoginID
  /// When the session must next be confirmed by the provider.
  public private(set) var expires: UInt64 = 0
  /// When the cookie becomes invalid.
  public private(set) var ends: UInt64 = 0
  /// The ID token's payload; empty where the token itself is kept.
  private var payload: [UInt8] = []
  public private(set) var refreshToken: String = ""
  /// The access token and the ID token are kept only if they are forwarded.
  public private(set) var accessToken: String = ""
  public private(set) var idToken: String = ""
  public var userInfo: UserInfo? { didSet { if userInfo?.isEmpty == true { userInfo = nil } } }

  /// Creates a session without tokens, which is invalid until `take` supplies some.
  public init(id: LoginID) { self.id = id }

  /// Applies the provider's response to a code exchange or a refresh. Only a new ID token extends `ends`.
  ///
  /// - Parameter verified: the answer's ID token.
  public mutating func take(_ tokens: ProviderTokens, _ verified: JSONWebToken?, for oidc: OpenIDLogin, at now: UInt64) {
    let lifetime: UInt64? = tokens.seconds ?? oidc.tokenSeconds
    expires = [lifetime.map { now + $0 }, verified?.end].compactMap(\.self).min() ?? now + Self.unknownLifetime
    // Enforce a minimum lifetime, or a provider whose clock is behind would cause a redirect loop.
    expires = max(expires, now + 2)
    refreshToken = oidc.refreshes ? tokens.refreshToken ?? refreshToken : ""
    accessToken = oidc.forwardsAccessToken ? tokens.accessToken : ""
    if let verified {
      idToken = oidc.idTokenHeader == nil ? "" : tokens.idToken ?? ""
      payload = idToken.isEmpty ? verified.claims.text : []
      ends = refreshToken.isEmpty ? expires : now + oidc.refreshSeconds
    }
    expires = min(expires, ends)
  }

  /// The lifetime in seconds assumed after a refresh that specifies none.
  private static let unknownLifetime: UInt64 = 300

  public var claims: JSONValue? {
    let ofToken: JSONValue? =
      idToken.isEmpty
      ? try? JSONValue(parsing: payload, limits: ProviderTokens.limits)
      : (try? JSONWebToken(parsing: Array(idToken.utf8)))?.claims
    let all: JSONValue? = ofToken.map { userInfo?.added(to: $0) ?? $0 }
    // Providers spell a false `email_verified` in many ways, so normalise it for policies to compare.
    guard case .object(var claims)? = all, all?.hasUnverifiedAddress == true else { return all }
    claims["email_verified"] = .bool(false)
    return .object(claims)
  }

  private static let format: UInt8 = 1

  public var bytes: [UInt8] {
    var writer = ByteWriter()
    writer.uint8(Self.format)
    for number in [id.high, id.low, expires, ends] { writer.uint64(number) }
    writer.lengthPrefixed(payload)
    for token in [refreshToken, accessToken, idToken] { writer.string(token) }
    if let userInfo { writer.lengthPrefixed(userInfo.text) }
    return writer.bytes
  }

  /// Decodes a session, ignoring unknown trailing bytes.
  public init?(bytes: [UInt8]) {
    var reader = ByteReader(bytes)
    do throws(ByteError) {
      guard try reader.uint8() == Self.format else { return nil }
      id = LoginID(high: try reader.uint64(), low: try reader.uint64())
      expires = try reader.uint64()
      ends = try reader.uint64()
      payload = Array(try reader.lengthPrefixed(max: LoginLimits.sessionBytesMax))
      refreshToken = try reader.string(max: LoginLimits.sessionBytesMax)
      accessToken = try reader.string(max: LoginLimits.sessionBytesMax)
      idToken = try reader.string(max: LoginLimits.sessionBytesMax)
    } catch { return nil }
    if let text = try? reader.lengthPrefixed(max: LoginLimits.sessionBytesMax), !text.isEmpty {
      userInfo = UserInfo(text: Array(text))
    }
  }
}

/// The content of `state`: a login between the redirect to the provider and the callback.
public struct LoginAttempt: Sendable, Hashable {
  /// The PKCE challenge. Its verifier is the value of the attempt's cookie, which ties the attempt to one browser.
  public let challenge: String
  /// When the attempt expires, in Unix seconds.
  public let ends: UInt64
  /// The origin, including the scheme, of the request that began the login.
  public let origin: String
  /// The path and query of the request that began the login.
  public let target: String

  public init(challenge: String, ends: UInt64, origin: String, target: String) {
    self.challenge = challenge
    self.ends = ends
    self.origin = origin
    let candidates: [String] = [target, String(target.prefix { $0 != "?" })]
    self.target = candidates.first { Self.isLocal($0) && $0.utf8.count <= LoginLimits.returnBytesMax } ?? "/"
  }

  /// Prevents open redirects: browsers treat `//host` and `/\host` as another site, even after leading whitespace.
  public static func isLocal(_ target: String) -> Bool {
    let start: [UInt8] = Array(target.utf8.prefix(2))
    return start.first == ASCII.slash && start != [ASCII.slash, ASCII.slash] && start != [ASCII.slash, ASCII.backslash]
      && target.utf8.allSatisfy { $0 > ASCII.space && $0 != ASCII.delete }
  }

  public var bytes: [UInt8] {
    var writer = ByteWriter()
    writer.varint(ends)
    for text in [challenge, origin, target] { writer.string(text) }
    return writer.bytes
  }

  public init?(bytes: [UInt8]) {
    var reader = ByteReader(bytes)
    guard let ends = try? reader.varint(), let challenge = try? reader.string(max: 64),
      let origin = try? reader.string(max: HTTPURL.bytesMax), let target = try? reader.string(max: LoginLimits.returnBytesMax)
    else { return nil }
    self.init(challenge: challenge, ends: ends, origin: origin, target: target)
  }
}
