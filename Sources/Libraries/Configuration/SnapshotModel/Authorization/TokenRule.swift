/// Which tokens a workload accepts, and where it looks for them (Istio, RequestAuthentication `jwtRules`).
public struct TokenRule: Sendable, Hashable {
  /// nil: any.
  public var issuer: String?
  /// The token must have one of these audiences. If the list is empty, the audience is not checked.
  public var audiences: [String]
  public var keys: KeySource
  /// The timeout for one attempt to fetch the keys; nil means the default.
  public var fetchTime: Duration?
  public var locations: [Location]
  /// The token goes on to the application.
  public var forwardsToken: Bool
  /// The name of the header that receives the token's payload.
  public var payloadField: [UInt8]?
  public var claimFields: [ClaimField]
  /// Requests without a token are refused.
  public var isRequired: Bool
  /// Claims that are lists written with spaces.
  public var spaceDelimitedClaims: [String]
  /// Which rule of which RequestAuthentication this is.
  public var origin: AuthorizationRule.Origin?

  public enum KeySource: Sendable, Hashable {
    /// The JWKS, given inline.
    case inline([UInt8])
    /// The JWKS at a URL. `namespace` is the policy's. It is set for a team's policy, and for a host without a dot, whose meaning depends
    /// on the namespace.
    case url(String, namespace: String? = nil)
    /// The JWKS that the issuer's OpenID configuration points to.
    case discovery(issuer: String, namespace: String? = nil)

    public var namespace: String? {
      switch self {
      case .inline: nil
      case .url(_, let namespace), .discovery(_, let namespace): namespace
      }
    }
  }

  public enum Location: Sendable, Hashable {
    /// A header with a lower-case name, and the prefix that precedes the token in its value.
    case header(name: [UInt8], prefix: [UInt8])
    case query([UInt8])
    case cookie([UInt8])
  }

  public struct ClaimField: Sendable, Hashable {
    public var name: [UInt8]
    /// The path to a nested claim, outermost name first.
    public var claim: [String]
    public init(name: [UInt8], claim: [String]) {
      self.name = name
      self.claim = claim
    }
  }

  public init(
    issuer: String?, audiences: [String] = [], keys: KeySource, fetchTime: Duration? = nil,
    locations: [Location] = Self.defaultLocations, forwardsToken: Bool = false, payloadField: [UInt8]? = nil,
    claimFields: [ClaimField] = [], isRequired: Bool = false, spaceDelimitedClaims: [String] = [],
    origin: AuthorizationRule.Origin? = nil
  ) {
    self.issuer = issuer
    self.audiences = audiences
    self.keys = keys
    self.fetchTime = fetchTime
    self.locations = locations
    self.forwardsToken = forwardsToken
    self.payloadField = payloadField
    self.claimFields = claimFields
    self.isRequired = isRequired
    self.spaceDelimitedClaims = spaceDelimitedClaims
    self.origin = origin
  }

  /// The token locations used when a rule specifies none.
  public static let defaultLocations: [Location] = [
    .header(name: Array("authorization".utf8), prefix: Array("Bearer ".utf8)), .query(Array("access_token".utf8)),
  ]
}
