import Primitives

/// The gateways of one node, compiled before and after a change.
public struct GatewayVersions: Sendable {
  /// The default addresses for listeners that have no bind address.
  public let addresses: [String]
  public let before: MeshSnapshot
  public let after: MeshSnapshot

  public init(addresses: [String], before: MeshSnapshot, after: MeshSnapshot) {
    self.addresses = addresses
    self.before = before
    self.after = after
  }
}

/// How a change affects the clients of gateways.
public struct GatewayComparison: Codable, Sendable {
  /// A check or processing step that applied to a request before the change, and no longer does.
  public struct Loss: Codable, Sendable, Hashable {
    public enum Kind: Codable, Sendable, Hashable {
      /// An access control that rejects some clients.
      case accessControl
      /// A login, or its list of users.
      case login
      /// The removal of a client's header before it reaches the application.
      case removal(header: String)
      /// A setting that affects how requests are served, such as compression or a rule that returns 404.
      case setting
    }

    public let kind: Kind
    /// The object that defined the check, as `Kind namespace/name`.
    public let owner: String
    /// The display name of the check, such as `the login`.
    public let name: String
    /// Set if ALLOW policies still apply, and these rules of theirs admit more than before.
    public var additions: [Addition]?

    public init(_ kind: Kind, owner: String, name: String) {
      self.kind = kind
      self.owner = owner
      self.name = name
    }

    public var namespace: String { String(owner.drop { $0 != " " }.dropFirst().prefix { $0 != "/" }) }
    public var keepsClientsOut: Bool { kind == .accessControl || kind == .login }
    public var words: String { "\(name) of \(owner)" }
  }

  /// A rule of an ALLOW policy that admits requests which no rule admitted before.
  public struct Addition: Codable, Sendable, Hashable {
    /// As `Kind namespace/name`.
    public let policy: String
    /// The paths as the rule writes them; empty if it holds for any path.
    public let paths: [String]

    public init(policy: String, paths: [String]) {
      self.policy = policy
      self.paths = paths
    }
  }

  /// The pages of one host that lose a check or setting through the change.
  public struct Gain: Codable, Sendable, Hashable {
    /// The most URLs listed in a message; more would obscure the end of the sentence.
    private static let urlsShownMax: Int = 4

    public let host: String
    public var urls: [String] = []
    /// Who can reach the URLs after the change, such as `everyone`.
    public let audience: String
    public var losses: [Loss]
    /// The Gateways that served the URLs before the change, as `namespace/name`.
    public let gateways: [String]
    /// The SecurityPolicy that applies to the URLs after the change.
    public var login: String?

    public init(host: String, audience: String, losses: [Loss], gateways: [String]) {
      self.host = host
      self.audience = audience
      self.losses = losses
      self.gateways = gateways
    }

    public var pages: String { urls.listed(atMost: Self.urlsShownMax) }
  }

  /// The owner of a host name on one port: with TLS a Gateway, as `namespace/name`, and otherwise a route, as `Kind
  /// namespace/name`.
  public struct Holder: Codable, Sendable, Hashable {
    public let isSecure: Bool
    public let host: String
    public let before: String?
    public let after: String?
    /// Whether only a wildcard host matches the name after the change.
    public let fallsToWildcard: Bool

    public init(isSecure: Bool, host: String, before: String?, after: String?, fallsToWildcard: Bool) {
      self.isSecure = isSecure
      self.host = host
      self.before = before
      self.after = after
      self.fallsToWildcard = fallsToWildcard
    }
  }

  public var gains: [Gain] = []
  public var holders: [Holder] = []
  /// For each route of the host, an example URL that is no longer served on any port.
  public var closedPages: [String: String] = [:]
  /// The route objects that no gateway serves any more, as `Kind namespace/name`.
  public var withdrawnRoutes: [String] = []
  /// A message for each service that is unprotected at a queried host but protected at another.
  public var unguardedNames: [String] = []
  /// False where there were too many routes and policies to compare them all.
  public var isComplete: Bool = true

  public init() {}
}
