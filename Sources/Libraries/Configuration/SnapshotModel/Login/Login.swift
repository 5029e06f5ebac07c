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
  /// A policy without a method opens a route of a Gateway that has a login.
  public var isOpen: Bool { oidc == nil && passwords == nil && apiKeys == nil && problem == nil }

  public func admitsTheSame(as other: Login) -> Bool {
    oidc == other.oidc && passwords == other.passwords && apiKeys == other.apiKeys && problem == other.problem
  }

  /// The headers in which the gateway names the client to the application.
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
  /// By host, the CA certificates in PEM that verify it in place of the system's.
  public var authorities: [String: [UInt8]] = [:]
  public var claimHeaders: [ClaimHeader] = []
  /// These three replace what the provider's OpenID configuration says.
  public var authorizationEndpoint: HTTPURL?
  public var tokenEndpoint: HTTPURL?
  public var endSessionEndpoint: HTTPURL?
  public var clientID: String = ""
  public var clientSecret: String = ""
  /// With `openid`.
  public var scopes: [String] = []
  public var resources: [String] = []
  /// Of the redirect URL; nil: the request's own.
  public var callbackScheme: String?
  public var callbackAuthority: String?
  public var callbackPath: String = "/oauth2/callback"
  public var logoutPath: String = "/logout"
  public var cookieDomain: String?
  public var sameSite: SameSite = .lax
  public var refreshes: Bool = true
  /// For a provider that does not say when its access token expires.
  public var tokenSeconds: UInt64?
  public var refreshSeconds: UInt64 = 7 * 86_400
  /// From the redirect to the provider until the callback.
  public var attemptSeconds: UInt64 = 600
  public var forwardsAccessToken: Bool = false
  public var idTokenHeader: String?
  /// A token that a RequestAuthentication has verified replaces the login.
  public var passesVerifiedTokens: Bool = false
  /// Whose tokens do, besides the provider's.
  public var otherIssuers: [String] = []
  /// Requests with one of these get 401 instead of a redirect.
  public var unredirected: [FieldMatch] = []

  public init() {}

  /// Whether the scopes ask for claims, which a provider may give only at its UserInfo endpoint.
  public var asksForClaims: Bool { scopes.contains { $0 != "openid" && $0 != "offline_access" } }

  /// Whether a verified token with this `iss` replaces the login.
  public func passes(tokenOf other: String) -> Bool {
    passesVerifiedTokens && ([issuer] + otherIssuers).contains { Self.isSameIssuer($0, other) }
  }

  /// People write an issuer with and without its last slash.
  public static func isSameIssuer(_ one: String, _ other: String) -> Bool {
    func bare(_ text: String) -> Substring { text.hasSuffix("/") ? text.dropLast() : text[...] }
    return bare(one) == bare(other)
  }
}

/// Basic authentication (RFC 7617).
public struct PasswordLogin: Sendable, Hashable {
  /// By user, as `htpasswd` writes them.
  public var hashes: [String: String] = [:]
  public var userHeader: String?

  public init() {}
}

public struct APIKeyLogin: Sendable, Hashable {
  /// By client.
  public var keys: [String: [UInt8]] = [:]
  /// The first place that has a key counts.
  public var places: [TokenRule.Location] = []
  public var clientHeader: String?
  public var removesKey: Bool = false

  public init() {}
}
