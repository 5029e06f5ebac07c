import JOSE
import Primitives
import SnapshotModel

/// Why a step of a login has failed, in words for the operator.
public enum LoginFailure: Error, Sendable, Hashable {
  /// The user's code, token or password is not good.
  case refused(String)
  /// The provider or the cluster does not answer now.
  case unavailable(String)
  /// The policy does not fit the provider.
  case misconfigured(String)
  /// The provider failed this request, perhaps permanently. Dex reports every refusal by its own upstream this way.
  case providerError(String)

  public var reason: String {
    switch self {
    case .refused(let reason), .unavailable(let reason), .misconfigured(let reason), .providerError(let reason): reason
    }
  }
}

/// A provider's OpenID configuration, with the policy's overrides applied (OpenID Connect Discovery 1.0).
public struct OpenIDProvider: Sendable, Hashable {
  /// The issuer exactly as the provider's tokens spell it.
  public let issuer: String
  public let tokenEndpoint: HTTPURL
  public let keys: HTTPURL
  public let userInfoEndpoint: HTTPURL?
  /// Whether the provider signs ID tokens with the client secret, in which case it may have no JWKS.
  public let signsWithSecret: Bool
  private let authorizationEndpoint: HTTPURL
  private let endSessionEndpoint: HTTPURL?
  /// Whether the provider requires the client secret in the request body rather than by Basic authentication.
  private let wantsSecretInBody: Bool

  public init(parsing bytes: [UInt8], for oidc: OpenIDLogin) throws(LoginFailure) {
    guard let document = try? JSONValue(parsing: bytes, limits: ProviderTokens.limits), let named = document["issuer"]?.string
    else { throw .unavailable("\(oidc.issuer) has no OpenID configuration; check provider.issuer") }
    guard [oidc.issuer, oidc.issuer + "/"].contains(named) || named + "/" == oidc.issuer else {
      throw .misconfigured("the provider calls itself \(named.printableStart); \(Self.advice(forIssuer: named))")
    }
    func url(_ name: String) -> HTTPURL? {
      document[name]?.string.flatMap { try? HTTPURL(parsing: $0, onlySecure: oidc.issuer.lowercased().hasPrefix("https:")) }
    }
    guard let authorization = oidc.authorizationEndpoint ?? url("authorization_endpoint"),
      let token = oidc.tokenEndpoint ?? url("token_endpoint"), let keys = url("jwks_uri")
    else {
      throw .misconfigured(
        "the OpenID configuration lacks authorization_endpoint, token_endpoint or jwks_uri, or one lacks https")
    }
    issuer = named
    authorizationEndpoint = authorization
    tokenEndpoint = token
    self.keys = keys
    endSessionEndpoint = oidc.endSessionEndpoint ?? url("end_session_endpoint")
    userInfoEndpoint = url("userinfo_endpoint")
    signsWithSecret =
      document["id_token_signing_alg_values_supported"]?.array?.contains { $0.string?.hasPrefix("HS") == true } ?? false
    let methods: [String] = document["token_endpoint_auth_methods_supported"]?.array?.compactMap(\.string) ?? []
    wantsSecretInBody = methods.contains("client_secret_post") && !methods.contains("client_secret_basic")
  }

  private static func advice(forIssuer named: String) -> String {
    if named.contains("{tenantid}") { return "write your tenant's ID in provider.issuer, in place of common or organizations" }
    guard named.contains(".b2clogin.com/"), !named.contains("/tfp/") else { return "write that as provider.issuer" }
    return "in the user flow's token settings, choose the issuer claim with tfp, and write that as provider.issuer"
  }

  // MARK: Redirects

  public func authorizationURL(for oidc: OpenIDLogin, callback: String, state: String, nonce: String, challenge: String)
    -> String
  {
    let parameters: [(String, String)] = [
      ("response_type", "code"), ("client_id", oidc.clientID), ("redirect_uri", callback),
      ("scope", oidc.scopes.joined(separator: " ")), ("state", state), ("nonce", nonce), ("code_challenge", challenge),
      ("code_challenge_method", "S256"),
    ]
    return Self.url(authorizationEndpoint, parameters + oidc.resources.map { ("resource", $0) })
  }

  /// Nil where the provider has no such page (OpenID Connect RP-Initiated Logout 1.0).
  public func logoutURL(for oidc: OpenIDLogin, idToken: String?, returningTo home: String) -> String? {
    let hint: [(String, String)] = idToken.map { [("id_token_hint", $0)] } ?? []
    return endSessionEndpoint.map { Self.url($0, hint + [("client_id", oidc.clientID), ("post_logout_redirect_uri", home)]) }
  }

  private static func url(_ base: HTTPURL, _ parameters: [(String, String)]) -> String {
    base.description + (base.target.contains("?") ? "&" : "?") + form(parameters)
  }

  private static func form(_ parameters: [(String, String)]) -> String {
    parameters.map { "\($0)=\(PercentEscape.encoded($1))" }.joined(separator: "&")
  }

  // MARK: Tokens

  /// The form for the token endpoint, and the value of its `Authorization` header (RFC 6749 2.3.1).
  public func tokenRequest(_ grant: [(String, String)], for oidc: OpenIDLogin) -> (body: [UInt8], authorization: String?) {
    if wantsSecretInBody {
      return (Array(Self.form(grant + [("client_id", oidc.clientID), ("client_secret", oidc.clientSecret)]).utf8), nil)
    }
    let pair: [UInt8] = Array("\(PercentEscape.encoded(oidc.clientID)):\(PercentEscape.encoded(oidc.clientSecret))".utf8)
    // Okta rejects a request that has the client ID in both the header and the body.
    return (Array(Self.form(grant).utf8), "Basic " + Base64.encode(pair))
  }

  /// The earlier value that an ID token must match.
  public enum Expectation: Sendable {
    case nonce(String)
    /// After a refresh, the subject must be unchanged.
    case subject(String?)
  }

  /// Whether the token is signed with a provider key, or with the client secret if the provider declares that (OpenID Connect
  /// Core 1.0, 10.1).
  public func hasSigned(_ token: JSONWebToken, by keys: JSONWebKeySet?, for oidc: OpenIDLogin) -> Bool {
    var signers: JSONWebKeySet? = keys
    if signsWithSecret, token.algorithm.rawValue.hasPrefix("HS") {
      let key: JSONValue = .object(["kty": .string("oct"), "k": .string(Base64.encode(Array(oidc.clientSecret.utf8), .url))])
      signers = try? JSONWebKeySet(parsing: JSONValue.object(["keys": .array([key])]).text, allowsSecrets: true)
    }
    return signers.flatMap { try? token.checkSignature(by: $0) } != nil
  }

  /// Checks all of an ID token but its signature (OpenID Connect Core 1.0, 3.1.3.7 and 12.2).
  public func check(_ token: JSONWebToken, for oidc: OpenIDLogin, _ expected: Expectation, at now: UInt64) throws(LoginFailure)
  {
    guard token.issuer == issuer else { throw .refused("the ID token has another issuer") }
    guard token.audiences.contains(oidc.clientID), (token.claims["azp"]?.string ?? oidc.clientID) == oidc.clientID else {
      throw .refused("the ID token is for another audience")
    }
    guard token.end != nil, token.subject?.isEmpty == false else { throw .refused("the ID token lacks exp or sub") }
    guard (try? token.checkTimes(at: now)) != nil else {
      throw .refused("the ID token has expired or is not valid yet; check the clocks of gateway and provider")
    }
    switch expected {
    case .nonce(let nonce):
      guard token.claims["nonce"]?.string == nonce else { throw .refused("the ID token has another nonce") }
    case .subject(let subject): guard token.subject == subject else { throw .refused("the ID token names another user") }
    }
  }
}
