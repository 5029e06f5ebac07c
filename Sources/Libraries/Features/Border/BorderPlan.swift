import Networking
import Primitives
import Sites

/// The desired state of a node's part in cross-site calls. A node that is not a border has no `peers`, and only calls borders.
public struct BorderPlan: Sendable {
  public struct Peer: Sendable, Equatable {
    public let record: SiteRecord
    /// The decrypted key and secret; each is nil if the record has none.
    public let key: [UInt8]?
    public let secret: [UInt8]?

    public init(_ record: SiteRecord, key: [UInt8]?, secret: [UInt8]?) {
      self.record = record
      self.key = key
      self.secret = secret
    }
  }

  public let site: DNSLabel
  public let trustDomain: String
  public let node: NodeName
  public let identity: TLSIdentity
  /// The trust bundle of this site's nodes.
  public let trust: TrustBundle
  /// The mesh ports of the members that are not known to be dead.
  public var nodes: [NodeName: SocketAddress] = [:]
  /// The members that are considered dead, although they may only have paused.
  public var deadNodes: Set<NodeName> = []

  public var isBorder: Bool = false
  /// The node is out of service: its links stay, as a last resort.
  public var isDraining: Bool = false
  public var listenAddresses: [SocketAddress] = []
  public var peers: [DNSLabel: Peer] = [:]
  /// The advertisement that this site sends to its peers.
  public var news = SiteAdvertisement()
  /// See `DomainRule`.
  public var takenDomains: Set<String> = []

  public init(site: DNSLabel, trustDomain: String, node: NodeName, identity: TLSIdentity, trust: TrustBundle) {
    self.site = site
    self.trustDomain = trustDomain
    self.node = node
    self.identity = identity
    self.trust = trust
  }
}

/// The state of a border node's links to other sites.
public struct BorderObservation: Sendable, Equatable {
  public struct Site: Sendable, Equatable {
    public var status = LinkStatus()
    /// The site's latest advertisement; nil without a link.
    public var news: SiteAdvertisement?
    public var enrolment: Enrolment?

    public init() {}
  }

  /// An invited site that has proved its token, and waits for its enrolment to be committed to the Raft log.
  public struct Enrolment: Sendable, Equatable {
    public let secret: [UInt8]
    public let trustDomain: String
    public let key: [UInt8]
  }

  public var sites: [DNSLabel: Site] = [:]
  /// Why the border's port is not open.
  public var problem: String?

  public init() {}
}
