import Primitives

/// The first frame of a connection between two borders, from the one that dials.
public struct BorderHello: Sendable, Hashable {
  public enum Lane: UInt8, Sendable, Hashable {
    case news
    /// HTTP/2 connections, one for each direction, since only the client can open streams.
    case callsOfDialler, callsOfListener
  }

  public let site: DNSLabel
  public let trustDomain: String
  /// The same on all connections of one link.
  public let link: UInt64
  public let lane: Lane
  /// Set only during a join: the two sites' shared key, encrypted using the token's secret and this TLS session.
  public var wrappedKey: [UInt8] = []
  public var proof: [UInt8] = []

  public init(site: DNSLabel, trustDomain: String, link: UInt64, lane: Lane) {
    self.site = site
    self.trustDomain = trustDomain
    self.link = link
    self.lane = lane
  }

  /// The bytes of the greeting that the authentication proofs cover.
  public var claims: [UInt8] {
    ByteWriter.bytes { writer in
      writer.string(site.string)
      writer.string(trustDomain)
      writer.uint64(link)
      writer.uint8(lane.rawValue)
    }
  }

  public var bytes: [UInt8] { claims + FrameBuffer.frame(wrappedKey) + FrameBuffer.frame(proof) }

  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    site = try reader.dnsLabel()
    trustDomain = try reader.trustDomain()
    link = try reader.uint64()
    lane = try reader.choice()
    wrappedKey = try reader.secret()
    proof = try reader.secret()
  }
}

/// The answer to a `BorderHello`.
public enum BorderWelcome: Sendable, Hashable {
  case accepted(proof: [UInt8])
  case refused(BorderRefusal)

  public var bytes: [UInt8] {
    switch self {
    case .accepted(let proof): [1] + FrameBuffer.frame(proof)
    case .refused(let refusal): [0, refusal.rawValue]
    }
  }

  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    self = try reader.bool() ? .accepted(proof: try reader.secret()) : .refused(try reader.choice())
  }
}

/// Why a border refused a connection. Being unauthenticated, it is only a code and never alters a joined site.
public enum BorderRefusal: UInt8, Sendable, Hashable, Error {
  /// Also sent for a wrong key, so that an unauthenticated peer cannot discover which sites exist.
  case unknownSite
  case expired, domainTaken, enrolling, unknownLink, tooManyLinks

  /// Whether the refusal is persistent, so that an early retry would not help.
  public var isLasting: Bool { self == .unknownSite || self == .expired || self == .domainTaken }

  public var words: String {
    switch self {
    case .unknownSite: "it does not know this site: the token was used or replaced, or this site was removed there"
    case .expired: "the token has expired; make another: mesh-node site invite"
    case .domainTaken:
      "this site's trust domain is taken there, by a third site or as its present or former domain; choose another: mesh-node site domain NAME"
    case .enrolling: "it has not written this site into its Raft log yet; if that lasts, it has no quorum"
    case .unknownLink: "the connections of one border reach different borders; give each border an address of its own"
    case .tooManyLinks: "it has as many links with this site as it takes"
    }
  }
}
