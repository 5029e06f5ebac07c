/// Which tokens a workload accepts (`security.istio.io` RequestAuthentication).
public struct RequestAuthentication: Hashable, Sendable {
  public var target: PolicyTarget
  public var rules: [Rule]

  public struct Rule: Hashable, Sendable {
    public var issuer: String?
    public var audiences: [String]
    public var jwks: String?
    public var jwksURI: String?
    public var fromHeaders: [Header]
    public var fromParams: [String]
    public var fromCookies: [String]
    public var forwardsOriginalToken: Bool
    public var outputPayloadToHeader: String?
    public var outputClaims: [ClaimHeader]
    public var timeout: Duration?
    public var isRequired: Bool
    public var spaceDelimitedClaims: [String]
  }
  public struct Header: Hashable, Sendable {
    public var name: String
    public var prefix: String
  }
  public struct ClaimHeader: Hashable, Sendable {
    public var header: String
    public var claim: String
  }
}
