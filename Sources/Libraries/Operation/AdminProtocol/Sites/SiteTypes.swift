/// This site and the others that it knows.
public struct SitesInfo: Codable, Sendable {
  public struct Border: Codable, Sendable {
    public var node: String
    /// Nil for a border that only dials out.
    public var address: String?
    public var isLive: Bool

    public init(node: String, address: String? = nil, isLive: Bool) {
      self.node = node
      self.address = address
      self.isLive = isLive
    }
  }

  public struct Service: Codable, Sendable {
    /// `namespace/name`
    public var name: String
    public var healthy: Int
    public var workloads: Int

    public init(name: String, healthy: Int, workloads: Int) {
      self.name = name
      self.healthy = healthy
      self.workloads = workloads
    }
  }

  public struct Site: Codable, Sendable {
    public var name: String
    /// `peer`, `guest`, or `host` where this site is the guest.
    public var relation: String
    public var trustDomain: String?
    /// `invited`, `expired`, `joining`, `connected`, `silent` or `refused`.
    public var state: String
    public var roundTripMilliseconds: Int?
    /// Nil if nothing was ever received from the site.
    public var newsAgeSeconds: Double?
    /// The local border nodes that can reach the remote site.
    public var via: [String]
    /// The border addresses that this site dials.
    public var addresses: [String]
    public var imports: [Service]

    public init(
      name: String, relation: String, trustDomain: String? = nil, state: String, roundTripMilliseconds: Int? = nil,
      newsAgeSeconds: Double? = nil, via: [String], addresses: [String], imports: [Service]
    ) {
      self.name = name
      self.relation = relation
      self.trustDomain = trustDomain
      self.state = state
      self.roundTripMilliseconds = roundTripMilliseconds
      self.newsAgeSeconds = newsAgeSeconds
      self.via = via
      self.addresses = addresses
      self.imports = imports
    }
  }

  public var site: String
  public var trustDomain: String
  public var borders: [Border]
  public var exports: [Service]
  public var sites: [Site]
  public var problems: [String]

  public init(site: String, trustDomain: String, borders: [Border], exports: [Service], sites: [Site], problems: [String]) {
    self.site = site
    self.trustDomain = trustDomain
    self.borders = borders
    self.exports = exports
    self.sites = sites
    self.problems = problems
  }
}

public struct SiteInvitation: Codable, Sendable {
  public var name: String
  public var ttlSeconds: UInt64
  /// Set for a guest: the services that it may export, as `namespace/name`.
  public var guestExports: [String]?

  public init(name: String, ttlSeconds: UInt64, guestExports: [String]?) {
    self.name = name
    self.ttlSeconds = ttlSeconds
    self.guestExports = guestExports
  }
}

public struct SiteJoinRequest: Codable, Sendable {
  public var token: String

  public init(token: String) { self.token = token }
}

public struct SiteDialRequest: Codable, Sendable {
  public var name: String
  /// `HOST:PORT` of a border of that site.
  public var address: String

  public init(name: String, address: String) {
    self.name = name
    self.address = address
  }
}

extension AdminFailure {
  package static func unknownSite(_ name: some CustomStringConvertible) -> AdminFailure {
    AdminFailure(code: .notFound, message: "there is no site \(name); see: mesh-node site list")
  }
}
