import Primitives
import SnapshotModel

/// One end of the connection on which two borders exchange advertisements and heartbeats. It does no I/O itself.
///
/// It sends only what has changed in the advertisement, and only when the connection has room. So a slow peer costs no memory.
public struct AdvertisementChannel: Sendable {
  private enum Kind: UInt8 { case ping, pong, service, noService, authority, noAuthority, commit, leaving, removed, draining }

  public let isDialler: Bool
  /// The peer's advertisement as of its last commit message.
  public private(set) var news: SiteAdvertisement?
  /// The minimum of the last few samples, in milliseconds.
  public private(set) var roundTrip: Int?
  public private(set) var heardAt: Instant
  /// Whether the peer's process is shutting down and wants no new streams.
  public private(set) var isPeerLeaving: Bool = false
  /// The peer's node is out of service, and may come back.
  public private(set) var isPeerDraining: Bool = false
  /// The peer's site has removed this one.
  public private(set) var isRemoved: Bool = false
  /// This site's advertisement.
  public var own: SiteAdvertisement { didSet { hasUnsent = true } }
  public var isDraining: Bool = false

  private let limits: AdvertisementLimits
  private var frames = FrameBuffer()
  /// The peer's advertisement with the changes received so far. The next commit makes it `news`.
  private var staged = SiteAdvertisement()
  private var serviceSizes: [String: Int] = [:]
  private var serviceBytes: Int = 0
  private var authorityBytes: Int = 0
  private var sent: SiteAdvertisement?
  private var hasUnsent: Bool = true
  private var farewell: Kind?
  private var hasSentDraining: Bool = false
  private var pingAt: Instant
  private var pings: [(number: UInt8, sentAt: Instant)] = []
  private var samples: [Int] = []
  private var pongOwed: UInt8?

  private static let samplesKept: Int = 8

  /// - Parameter limits: the limits on the peer's advertisement.
  public init(isDialler: Bool, own: SiteAdvertisement, limits: AdvertisementLimits, at now: Instant) {
    self.isDialler = isDialler
    self.own = own
    self.limits = limits
    heardAt = now
    pingAt = now
  }

  /// Bytes on any connection of the link count as a sign of life, since a saturated network delays pings.
  public mutating func heard(at now: Instant) { heardAt = now }

  public func isSilent(at now: Instant) -> Bool { now - heardAt >= SiteLimits.silence }

  public mutating func leave(removingPeer: Bool) { farewell = removingPeer ? .removed : .leaving }

  // MARK: Sending

  /// Appends the frames that are due: heartbeats and changes of state, then the changes of the advertisement with a commit.
  public mutating func send(into output: inout [UInt8], at now: Instant) {
    func add(_ kind: Kind, _ body: [UInt8] = []) { output += FrameBuffer.frame([kind.rawValue] + body) }
    if let number = pongOwed.take() { add(.pong, [number]) }
    if isDialler, now >= pingAt {
      let number: UInt8 = (pings.last?.number ?? 0) &+ 1
      pings = pings.suffix(Self.samplesKept) + [(number, now)]
      pingAt = now + SiteLimits.pingInterval
      // A ping carries the round trip plus one, so that 0 can mean that it is unknown.
      add(.ping, [number] + ByteWriter.bytes { $0.count(roundTrip.map { $0 + 1 } ?? 0) })
    }
    if let kind = farewell.take() { add(kind) }
    if hasSentDraining != isDraining {
      hasSentDraining = isDraining
      add(.draining, [isDraining ? 1 : 0])
    }
    guard hasUnsent else { return }
    hasUnsent = false
    guard own != sent else { return }
    let old: SiteAdvertisement = sent ?? SiteAdvertisement()
    for id in old.services.keys where own.services[id] == nil { add(.noService, Array(id.utf8)) }
    for (id, service) in own.services where old.services[id] != service { add(.service, service.bytes) }
    if own.trust != old.trust {
      for authority in old.trust.authorities.subtracting(own.trust.authorities) { add(.noAuthority, authority.bytes) }
      for authority in own.trust.authorities.subtracting(old.trust.authorities) { add(.authority, authority.bytes) }
    }
    add(.commit, ByteWriter.bytes { $0.varint(own.trust.version) } + ByteWriter.bytes { $0.texts(own.addresses) })
    sent = own
  }

  // MARK: Receiving

  /// The connection must be closed after an error; `tooLong` means that the advertisement exceeds its limits.
  public mutating func receive(_ bytes: some Sequence<UInt8>, at now: Instant) throws(ByteError) {
    heardAt = now
    frames.append(bytes)
    while let frame = try frames.next(bytesMax: limits.serviceBytes + 1) {
      guard let first = frame.first else { throw .malformed }
      // Later versions may add kinds.
      if let kind = Kind(rawValue: first) { try take(kind, Array(frame.dropFirst()), at: now) }
      // Between two commits, one service may have grown before another has shrunk.
      guard staged.services.count <= limits.services, serviceBytes <= 2 * limits.serviceBytes,
        staged.trust.authorities.count <= limits.authorities, authorityBytes <= limits.authorityBytes
      else { throw .tooLong }
    }
  }

  private mutating func take(_ kind: Kind, _ body: [UInt8], at now: Instant) throws(ByteError) {
    var reader = ByteReader(body)
    switch kind {
    case .ping:
      pongOwed = try reader.uint8()
      let roundTripPlusOne = Int(UInt16(clamping: try reader.varint()))
      if !isDialler, roundTripPlusOne > 0 { roundTrip = roundTripPlusOne - 1 }
    case .pong:
      let number: UInt8 = try reader.uint8()
      guard let ping = pings.first(where: { $0.number == number }) else { return }
      // The listener learns the round trip from the next ping.
      if samples.isEmpty { pingAt = now }
      samples = samples.suffix(Self.samplesKept) + [Int((now - ping.sentAt).inMilliseconds)]
      roundTrip = samples.min()
    case .service:
      let service = try ExportedService(decoding: body)
      staged.services[service.id] = service
      let oldSize: Int = serviceSizes.updateValue(body.count, forKey: service.id) ?? 0
      serviceBytes += body.count - oldSize
    case .noService:
      let id = String(decoding: body, as: UTF8.self)
      staged.services[id] = nil
      serviceBytes -= serviceSizes.removeValue(forKey: id) ?? 0
    case .authority:
      let authority = try SiteAuthority(decoding: body)
      if staged.trust.authorities.insert(authority).inserted { authorityBytes += authority.bytes.count }
    case .noAuthority:
      let authority = try SiteAuthority(decoding: body)
      if let removed = staged.trust.authorities.remove(authority) { authorityBytes -= removed.bytes.count }
    case .commit:
      guard serviceBytes <= limits.serviceBytes else { throw .tooLong }
      staged.trust.version = try reader.varint()
      staged.addresses = try reader.borderAddresses()
      news = staged
    case .leaving: isPeerLeaving = true
    case .removed: isRemoved = true
    case .draining: isPeerDraining = try reader.bool()
    }
  }
}
