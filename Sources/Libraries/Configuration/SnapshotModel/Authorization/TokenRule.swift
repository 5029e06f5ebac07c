/// Which tokens a workload accepts, and where it looks for them (Istio, RequestAuthentication `jwtRules`).
public struct TokenRule: Sendable, Hashable {
  /// nil: any.
  public var issuer: String?
  /// One of them must be among the token's; empty: not asked for.
  public var audiences: [String]
  public var keys: KeySource
  /// How long one attempt to fetch them may take; nil: as long as is usual.
  public var fetchTime: Duration?
  public var locations: [Location]
  /// The token goes on to the application.
  public var forwardsToken: Bool
  /// Name of the field that gets the token's payload.
  public var payloadField: [UInt8]?
  public var claimFields: [ClaimField]
  /// Requests without a token are refused.
  public var isRequired: Bool
  /// Claims that are lists written with spaces.
  public var spaceDelimitedClaims: [String]
  /// Which rule of which RequestAuthentication this is.
  public var origin: AuthorizationRule.Origin?

  public enum KeySource: Sendable, Hashable {
    /// The set itself.
    case inline([UInt8])
    /// - Parameter namespace: of the policy, for a team, and for a host without a dot, which each namespace may have.
    case url(String, namespace: String? = nil)
    /// What the issuer's OpenID configuration names.
    case discovery(issuer: String, namespace: String? = nil)

    public var namespace: String? {
      switch self {
      case .inline: nil
      case .url(_, let namespace), .discovery(_, let namespace): namespace
      }
    }
  }

  public enum Location: Sendable, Hashable {
    /// With the text that stands before the token; the name is in lower case.
    case header(name: [UInt8], prefix: [UInt8])
    case query([UInt8])
    case cookie([UInt8])
  }

  public struct ClaimField: Sendable, Hashable {
    public var name: [UInt8]
    /// From the outside in.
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

  /// Where tokens are looked for when a rule names no place.
  public static let defaultLocations: [Location] = [
    .header(name: Array("authorization".utf8), prefix: Array("Bearer ".utf8)), .query(Array("access_token".utf8)),
  ]
}
