import Primitives
import SnapshotModel

/// The invitation of one site by another.
public struct SiteToken: Sendable, Hashable {
  public static let prefix: String = "meshsite1."

  public let host: DNSLabel
  public let hostDomain: String
  public let addresses: [BorderAddress]
  public let invited: DNSLabel
  /// For a guest: the services that it may export, as `namespace/name`.
  public let guestExports: [String]?
  public let secret: [UInt8]

  public init(
    host: DNSLabel, hostDomain: String, addresses: [BorderAddress], invited: DNSLabel, guestExports: [String]?, secret: [UInt8]
  ) {
    self.host = host
    self.hostDomain = hostDomain
    self.addresses = addresses
    self.invited = invited
    self.guestExports = guestExports
    self.secret = secret
  }

  /// The trust domain of an invited guest.
  public var guestDomain: String { RemoteSite.domain(ofGuest: invited, at: hostDomain) }

  /// Finds the token in what `site invite` has printed.
  public static func word(in text: String) -> Substring? {
    text.split(whereSeparator: \.isWhitespace).first { $0.hasPrefix(prefix) }
  }

  public init(parsing text: String) throws(NameError) {
    guard let word = Self.word(in: text) else {
      throw NameError(
        "this is no site's token, which begins with \(Self.prefix); the other site makes one: mesh-node site invite NAME")
    }
    // After the prefix comes base64url of the token's bytes and an eight-byte checksum.
    guard word.utf8.count <= SiteLimits.tokenBytesMax,
      let bytes = Base64.decode(String(word.dropFirst(Self.prefix.count)), .url),
      bytes == Self.checked(Array(bytes.dropLast(8))), let token = try? SiteToken(decoding: Array(bytes.dropLast(8)))
    else { throw NameError("the token is cut short or changed; copy it again, as one line") }
    self = token
  }

  package init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    host = try reader.dnsLabel()
    hostDomain = try reader.trustDomain()
    addresses = try reader.borderAddresses()
    invited = try reader.dnsLabel()
    guestExports = try reader.bool() ? try reader.plainTexts(max: AdvertisementLimits.guest.services) : nil
    secret = Array(try reader.bytes(count: SiteLimits.keyBytes))
  }

  package var bytes: [UInt8] {
    ByteWriter.bytes { writer in
      writer.string(host.string)
      writer.string(hostDomain)
      writer.texts(addresses)
      writer.string(invited.string)
      writer.bool(guestExports != nil)
      if let guestExports { writer.texts(guestExports) }
      writer.raw(secret)
    }
  }

  public var text: String { Self.prefix + Base64.encode(Self.checked(bytes), .url) }

  /// Appends a checksum, to distinguish a copying mistake from a refusal by the other site.
  private static func checked(_ bytes: [UInt8]) -> [UInt8] { bytes + ByteWriter.bytes { $0.uint64(FNV1a.hash(bytes)) } }
}
