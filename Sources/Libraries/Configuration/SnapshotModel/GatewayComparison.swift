/// The gateways of one node, compiled before and after a change.
public struct GatewayVersions: Sendable {
  /// Where listeners without an address of their own are open.
  public let addresses: [String]
  public let before: MeshSnapshot
  public let after: MeshSnapshot

  public init(addresses: [String], before: MeshSnapshot, after: MeshSnapshot) {
    self.addresses = addresses
    self.before = before
    self.after = after
  }
}

/// What a change does to those who come in at gateways.
public struct GatewayComparison: Codable, Sendable {
  /// Something that a request had to pass, and no longer has to.
  public struct Loss: Codable, Sendable, Hashable {
    public enum Kind: Codable, Sendable, Hashable {
      /// It keeps some clients out.
      case accessControl
      /// A login, or its list of users.
      case login
      /// It keeps a client's header from the application.
      case removal(header: String)
      /// It changes how requests are served, such as compression or a rule that answers 404.
      case setting
    }

    public let kind: Kind
    /// As `Kind namespace/name`.
    public let owner: String
    /// What it is, such as `the login`.
    public let name: String

    public init(_ kind: Kind, owner: String, name: String) {
      self.kind = kind
      self.owner = owner
      self.name = name
    }

    public var namespace: String { String(owner.drop { $0 != " " }.dropFirst().prefix { $0 != "/" }) }
    public var keepsClientsOut: Bool { kind == .accessControl || kind == .login }
    public var words: String { "\(name) of \(owner)" }
  }

  /// Pages of one host that are served with less than before.
  public struct Gain: Codable, Sendable, Hashable {
    /// More would hide the end of the sentence.
    private static let urlsShownMax: Int = 4

    public let host: String
    public var urls: [String] = []
    /// Who can reach them afterwards, such as `everyone`.
    public let audience: String
    public var losses: [Loss]
    /// The Gateways that served them before, as `namespace/name`.
    public let gateways: [String]
    /// The SecurityPolicy that decides about them afterwards.
    public var login: String?

    public init(host: String, audience: String, losses: [Loss], gateways: [String]) {
      self.host = host
      self.audience = audience
      self.losses = losses
      self.gateways = gateways
    }

    public var pages: String {
      let more = urls.count - Self.urlsShownMax
      return urls.prefix(Self.urlsShownMax).joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
    }
  }

  /// Who has a name at one port: with TLS a Gateway, as `namespace/name`, and without it a route, as `Kind namespace/name`.
  public struct Holder: Codable, Sendable, Hashable {
    public let isSecure: Bool
    public let host: String
    public let before: String?
    public let after: String?
    /// Afterwards only a wildcard covers the name.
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
  /// By a route that names the host, one of its pages that no port serves any more.
  public var closedPages: [String: String] = [:]
  /// The route objects that no gateway serves any more, as `Kind namespace/name`.
  public var withdrawnRoutes: [String] = []
  /// A sentence for each service that is open at a host that was asked about, and guarded at another.
  public var unguardedNames: [String] = []
  /// False where there were too many routes and policies to compare them all.
  public var isComplete: Bool = true

  public init() {}
}
