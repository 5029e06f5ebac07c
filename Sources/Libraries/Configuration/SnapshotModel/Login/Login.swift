import Primitives

/// A SecurityPolicy with the values of its Secrets. A request has to pass every method that is set.
public struct Login: Sendable, Hashable {
  /// `namespace/name`
  public var policy: String
  /// The revision that created the policy. Cookies of an earlier policy of that name are void.
  public var created: UInt64
  public var oidc: OpenIDLogin?
  public var passwords: PasswordLogin?
  public var apiKeys: APIKeyLogin?
  /// Why the login cannot work. Its routes answer 500 then.
  public var problem: String?
  /// The gateway answers admitted requests with its node's dashboard.
  public var servesDashboard: Bool = false
  /// Headers that the application trusts, even if no method of this login sets them.
  public var promisedHeaders: [String] = []

  public init(policy: String, created: UInt64) {
    self.policy = policy
    self.created = created
  }

  public var namespace: String { String(policy.prefix { $0 != "/" }) }
  /// Whether the policy has no authentication method, which exempts its route from the Gateway's login.
  public var isOpen: Bool { oidc == nil && passwords == nil && apiKeys == nil && problem == nil }

  public func admitsTheSame(as other: Login) -> Bool {
    oidc == other.oidc && passwords == other.passwords && apiKeys == other.apiKeys && problem == other.problem
  }

  /// The headers in which the gateway passes the client's identity to the application.
  public var identityHeaders: [String] {
    let named: [String] = [oidc?.idTokenHeader, passwords?.userHeader, apiKeys?.clientHeader].compactMap(\.self)
    let own: [String] = (named + (oidc?.claimHeaders.map(\.header) ?? [])).filter { $0 != "authorization" }
    return own + promisedHeaders.filter { !own.contains($0) }
  }
}

public struct OpenIDLogin: Sendable, Hashable {
  public enum SameSite: String, Sendable, CaseIterable {
    case lax = "Lax"
    case strict = "Strict"
    case unrestricted = "None"
  }

  public struct ClaimHeader: Sendable, Hashable {
    /// In lower case.
    public let header: String
    public let claim: String

    public init(header: String, claim: String) {
      self.header = header
      self.claim = claim
    }
  }

  public var issuer: String = ""
  /// PEM CA certificates by host, which replace the system trust store for that host.
  public var authorities: [String: [UInt8]] = [:]
  public var claimHeaders: [ClaimHeader] = []
  /// These three endpoints override the provider's OpenID configuration.
  public var authorizationEndpoint: HTTPURL?
  public var tokenEndpoint: HTTPURL?
  public var endSessionEndpoint: HTTPURL?
  public var clientID: String = ""
  public var clientSecret: String = ""
  /// The requested scopes, including `openid`.
  public var scopes: [String] = []
  public var resources: [String] = []
  /// The scheme of the redirect URL; nil uses the request's own.
  public var callbackScheme: String?
  public var callbackAuthority: String?
  public var callbackPath: String = "/oauth2/callback"
  public var logoutPath: String = "/logout"
  public var cookieDomain: String?
  public var sameSite: SameSite = .lax
  public var refreshes: Bool = true
  /// The access token lifetime to assume if the provider does not state one.
  public var tokenSeconds: UInt64?
  public var refreshSeconds: UInt64 = 7 * 86_400
  /// The time allowed between the redirect to the provider and the callback.
  public var attemptSeconds: UInt64 = 600
  public var forwardsAccessToken: Bool = false
  public var idTokenHeader: String?
  /// A token that a RequestAuthentication has verified replaces the login.
  public var passesVerifiedTokens: Bool = false
  /// The issuers, besides the provider, whose verified tokens replace the login.
  public var otherIssuers: [String] = []
  /// Requests that satisfy one of these header matches get 401 instead of a redirect to the provider.
  public var unredirected: [FieldMatch] = []

  public init() {}

  /// Whether the scopes ask for claims, which a provider may give only at its UserInfo endpoint.
  public var asksForClaims: Bool { scopes.contains { $0 != "openid" && $0 != "offline_access" } }

  /// Whether a verified token with this `iss` replaces the login.
  public func passes(tokenOf other: String) -> Bool {
    passesVerifiedTokens && ([issuer] + otherIssuers).contains { Self.isSameIssuer($0, other) }
  }

  /// Compares two issuers, ignoring a trailing slash.
  public static func isSameIssuer(_ one: String, _ other: String) -> Bool {
    func bare(_ text: String) -> Substring { text.hasSuffix("/") ? text.dropLast() : text[...] }
    return bare(one) == bare(other)
  }
}

/// Basic authentication (RFC 7617).
public struct PasswordLogin: Sendable, Hashable {
  /// The password hashes by user, in `htpasswd` format.
  public var hashes: [String: String] = [:]
  public var userHeader: String?

  public init() {}
}

public struct APIKeyLogin: Sendable, Hashable {
  /// The API keys, by client.
  public var keys: [String: [UInt8]] = [:]
  /// Where to look for the API key; the first location that has one is used.
  public var places: [TokenRule.Location] = []
  public var clientHeader: String?
  public var removesKey: Bool = false

  public init() {}
}
