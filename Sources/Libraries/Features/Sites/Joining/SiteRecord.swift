import Primitives
import SnapshotModel

/// The Raft log's record of another site.
public struct SiteRecord: Sendable, Hashable {
  public let name: DNSLabel
  public let relation: RemoteSite.Relation
  /// Nil until the invited site has reported its trust domain.
  public var trustDomain: String?
  /// The addresses of the other site's borders; empty if that site dials this one.
  public var addresses: [BorderAddress] = []
  /// The services that the guest site may export, as `namespace/name`.
  public var guestExports: [String] = []
  /// The key by which the borders of the pair prove themselves, sealed like a Secret; empty until an invited site has brought it.
  public var sealedKey: [UInt8] = []
  /// The token's secret, sealed; empty once it is used.
  public var sealedSecret: [UInt8] = []
  /// When the invitation expires, in milliseconds since 1970.
  public var expiresAt: UInt64 = 0

  public init(name: DNSLabel, relation: RemoteSite.Relation, trustDomain: String?) {
    self.name = name
    self.relation = relation
    self.trustDomain = trustDomain
  }

  public var isInvited: Bool { sealedKey.isEmpty }
  public var hasJoined: Bool { sealedSecret.isEmpty }
  /// The limits on the other site's advertisements.
  public var limits: AdvertisementLimits { relation == .guest ? .guest : .site }

  public var bytes: [UInt8] {
    ByteWriter.bytes { writer in
      writer.string(name.string)
      writer.uint8(relation.rawValue)
      writer.bool(trustDomain != nil)
      if let trustDomain { writer.string(trustDomain) }
      writer.texts(addresses)
      writer.texts(guestExports)
      writer.lengthPrefixed(sealedKey)
      writer.lengthPrefixed(sealedSecret)
      writer.varint(expiresAt)
    }
  }

  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    name = try reader.dnsLabel()
    relation = try reader.choice()
    trustDomain = try reader.bool() ? try reader.trustDomain() : nil
    addresses = try reader.borderAddresses()
    guestExports = try reader.plainTexts(max: AdvertisementLimits.guest.services)
    sealedKey = try reader.secret()
    sealedSecret = try reader.secret()
    expiresAt = try reader.varint()
  }
}

/// Which trust domain a site may have.
public enum DomainRule {
  /// In a policy, this trust domain refers to whichever site evaluates the policy.
  public static let standard: String = "cluster.local"

  /// - Parameter taken: this site's own trust domain and its aliases, and the domains of the other sites that it trusts.
  public static func allows(_ domain: String, besides taken: Set<String>) -> Bool {
    domain != standard && !RemoteSite.isGuest(domain: domain) && !taken.contains(domain)
  }
}
