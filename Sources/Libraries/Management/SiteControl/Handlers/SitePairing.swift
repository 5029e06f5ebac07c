import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import MeshActors
import Networking
import Primitives
import Sites
import SnapshotModel

/// Lists, invites, joins and removes other sites.
struct SitePairing: Sendable {
  let cluster: ClusterRuntime
  let snapshots: SnapshotPublisher
  let sites: LocalSites
  let log: RecordLog
  let clock: WallClock
  let clusterFilePath: String

  private var siteSnapshot: SiteSnapshot { sites.current }
  private var domain: String { cluster.workloadDomains.current }

  private static let lifetimeSeconds: ClosedRange<UInt64> = 1...(30 * 24 * 3600)
  /// The time for the borders' registry entries to reflect a new site record rather than the one it replaced.
  private static let entryTime: Duration = .seconds(2)

  func list() async -> SitesInfo {
    sites.info(of: cluster, exporting: await snapshots.exports, atMilliseconds: clock.milliseconds())
  }

  func invite(_ request: SiteInvitation) async throws -> TokenReply {
    let name: DNSLabel = try Self.name(request.name)
    try Self.check(request)
    try await prepare(for: name)
    guard !siteSnapshot.addresses.isEmpty else { throw lackOfBorder("that listens", "\"HOST:15443\"") }
    let token = SiteToken(
      host: cluster.siteName, hostDomain: domain, addresses: siteSnapshot.addresses, invited: name,
      guestExports: request.guestExports,
      secret: secureRandom(count: SiteLimits.keyBytes))
    var record = SiteRecord(
      name: name, relation: request.guestExports == nil ? .peer : .guest,
      trustDomain: request.guestExports.map { _ in token.guestDomain })
    record.guestExports = request.guestExports ?? []
    record.sealedSecret = cluster.secrets.seal(token.secret)
    record.expiresAt = clock.milliseconds() + request.ttlSeconds * 1000
    try await log.write { control in
      let ledger = SiteRecords(control)
      // An unused invitation may be replaced.
      if let existing = ledger.records[name], !existing.isInvited { throw Self.alreadyExists(name) }
      try Self.checkRoom(for: record, in: ledger)
      return ledger.writing(record)
    }
    return TokenReply(id: name.string, token: token.text, expires: UTCTime.text(milliseconds: record.expiresAt), revoked: nil)
  }

  /// Records the inviting site with a new pair key, and waits until the borders have connected. Repeating it is harmless.
  func join(_ request: SiteJoinRequest) async throws -> AdminAPI.Reply {
    let token: SiteToken
    do { token = try SiteToken(parsing: request.token) } catch {
      throw AdminFailure.invalid(error.description)
    }
    try checkIsInvited(by: token)
    try await prepare(for: token.host)
    guard siteSnapshot.borders.values.contains(where: \.isLive) else { throw lackOfBorder("that could dial", "true") }
    if siteSnapshot.sites[token.host]?.status.isRefused == true { try await log.write { SiteRecords($0).removing(token.host) } }
    let seal = cluster.secrets
    let taken = await snapshots.takenDomains
    var record = SiteRecord(
      name: token.host, relation: token.guestExports == nil ? .peer : .host, trustDomain: token.hostDomain)
    record.addresses = token.addresses
    record.guestExports = token.guestExports ?? []
    record.sealedKey = seal.seal(secureRandom(count: SiteLimits.keyBytes))
    record.sealedSecret = seal.seal(token.secret)
    try await log.write { control in
      let ledger = SiteRecords(control)
      if let old = ledger.records[token.host] {
        // The other site may have the key of the first attempt already.
        let isJoinedAlready = old.hasJoined && old.trustDomain == token.hostDomain
        if isJoinedAlready || seal.open(old.sealedSecret) == token.secret { return nil }
        if old.hasJoined { throw Self.alreadyExists(token.host) }
      }
      let others: [String] = ledger.records.values.filter { $0.name != token.host }.compactMap(\.trustDomain)
      if let holder = ledger.records.values.first(where: { $0.name != token.host && $0.trustDomain == token.hostDomain }) {
        throw AdminFailure(
          code: .conflict,
          message: "site \(holder.name) has the trust domain \(token.hostDomain) here; if \(token.host) replaces it, run "
            + "mesh-node site remove \(holder.name) first, and otherwise give \(token.host) another: mesh-node site domain NAME"
        )
      }
      guard DomainRule.allows(token.hostDomain, besides: taken.union(others)) else {
        throw AdminFailure(
          code: .conflict,
          message:
            "the trust domain \(token.hostDomain) of \(token.host) is taken here; give that site another: mesh-node site domain NAME"
        )
      }
      try Self.checkRoom(for: record, in: ledger)
      return ledger.writing(record)
    }
    try await awaitConnection(with: token.host)
    return [
      "id": token.host.string, "message": "site \(token.host) (\(token.hostDomain)) is connected; see: mesh-node site list",
    ]
  }

  /// Sets a site's address by hand, since a site whose borders have all moved cannot advertise its new addresses.
  func dial(_ request: SiteDialRequest) async throws -> AdminAPI.Reply {
    let name: DNSLabel = try Self.name(request.name)
    guard let address = BorderAddress(request.address) else {
      throw AdminFailure.invalid("a border's address is written HOST:PORT, as its \"border\" in the cluster file")
    }
    let isConnected: Bool = siteSnapshot.sites[name]?.status.isConnected == true
    try await log.write { control in
      let ledger = SiteRecords(control)
      guard var record = ledger.records[name] else { throw AdminFailure.unknownSite(name) }
      let isDialledByThatSite: Bool = record.addresses.isEmpty
      guard !isDialledByThatSite else {
        throw AdminFailure(
          code: .conflict, message: "site \(name) dials this one; there: mesh-node site dial \(cluster.siteName) HOST:PORT"
        )
      }
      let others: [BorderAddress] = Array(record.addresses.filter { $0 != address }.prefix(SiteLimits.addressesMax - 1))
      record.addresses = isConnected ? others + [address] : [address] + others
      return ledger.writing(record)
    }
    if isConnected {
      return [
        "id": name.string,
        "message": "site \(name) is connected already, so \(address) was not tried; it is dialled when the link ends",
      ]
    }
    try await awaitConnection(with: name)
    return ["id": name.string, "message": "site \(name) is connected; see: mesh-node site list"]
  }

  func remove(_ request: NameRequest) async throws -> AdminAPI.Reply {
    let name: DNSLabel = try Self.name(request.name)
    try await log.write { control in
      let ledger = SiteRecords(control)
      guard ledger.records[name] != nil else { throw AdminFailure.unknownSite(name) }
      return ledger.removing(name)
    }
    return ["message": "site \(name) is removed: its calls, its services and its token end here"]
  }

  private func awaitConnection(with name: DNSLabel) async throws {
    let began: ContinuousClock.Instant = .now
    try? await ControlLog(cluster: cluster).eventually("site \(name)") { _ in
      let status: LinkStatus? = siteSnapshot.sites[name]?.status
      if status?.isConnected == true { return true }
      return status?.isRefused == true && began.duration(to: .now) > Self.entryTime
    }
    guard let site = siteSnapshot.sites[name] else {
      throw AdminFailure(code: .conflict, message: "site \(name) was removed meanwhile")
    }
    if site.status.isConnected { return }
    guard site.status.isRefused else {
      throw AdminFailure(
        code: .timeout,
        message:
          "site \(name) is not reached: \(site.status.problem)\nthe borders keep trying; to give it up: mesh-node site remove \(name)"
      )
    }
    if !site.record.hasJoined { try await log.write { SiteRecords($0).removing(name) } }
    throw AdminFailure(code: .conflict, message: "site \(name) refuses: \(site.status.problem)")
  }

  // MARK: Checks

  private func prepare(for other: DNSLabel) async throws {
    guard other != cluster.siteName else {
      throw AdminFailure.invalid("\(other) is this site; two sites need different names, which are their \"cluster\"")
    }
    try await ControlLog(cluster: cluster).eventually("the key of the Secrets") {
      $0.isTrusted(cluster.local.name) && cluster.secrets.isShared
    }
    await snapshots.refresh()
    guard domain != DomainRule.standard else {
      throw AdminFailure(
        code: .conflict,
        message:
          "a site needs a trust domain of its own, and this one has \(DomainRule.standard); calls and policies go on working after: "
          + "mesh-node site domain \(cluster.siteName).example")
    }
  }

  private func checkIsInvited(by token: SiteToken) throws {
    guard token.guestExports == nil || domain == token.guestDomain else {
      throw AdminFailure.invalid("the token is for the guest \(token.invited); on a host without a node: mesh-node join")
    }
    guard token.invited == cluster.siteName, !token.addresses.isEmpty else {
      throw AdminFailure.invalid(
        "the token is for site \(token.invited), and this is \(cluster.siteName); at \(token.host): mesh-node site invite \(cluster.siteName)"
      )
    }
  }

  private func lackOfBorder(_ kind: String, _ value: String) -> AdminFailure {
    AdminFailure(
      code: .conflict,
      message:
        "this site has no border \(kind); add \"border\": \(value) to a control node in \(clusterFilePath), then on its host: mesh-node node reload"
    )
  }

  private static func name(_ text: String) throws -> DNSLabel {
    do { return try DNSLabel(text) } catch { throw AdminFailure.invalid("the site's name: \(error)") }
  }

  private static func alreadyExists(_ name: DNSLabel) -> AdminFailure {
    AdminFailure(code: .conflict, message: "there is a site \(name) already; to begin anew: mesh-node site remove \(name)")
  }

  private static func check(_ request: SiteInvitation) throws {
    guard lifetimeSeconds.contains(request.ttlSeconds) else {
      throw AdminFailure.invalid("a token lives 1 second to 30 days")
    }
    let exports: [[Substring]] = (request.guestExports ?? []).map { $0.split(separator: "/", omittingEmptySubsequences: false) }
    guard exports.count <= AdvertisementLimits.guest.services,
      exports.allSatisfy({ $0.count == 2 && $0.allSatisfy { (try? DNSLabel(String($0))) != nil } })
    else {
      throw AdminFailure.invalid(
        "a guest may export at most \(AdvertisementLimits.guest.services) services, each written NAMESPACE/SERVICE")
    }
  }

  private static func checkRoom(for record: SiteRecord, in ledger: SiteRecords) throws {
    let others: [SiteRecord] = ledger.records.values.filter { $0.name != record.name }
    let isThisSiteAGuest: Bool = (others + [record]).contains { $0.relation == .host }
    if isThisSiteAGuest, !others.isEmpty {
      throw AdminFailure(code: .conflict, message: "a guest knows no site but its host")
    }
    let (word, limit): (String, Int) =
      record.relation == .guest ? ("guests", SiteLimits.guestsMax) : ("other sites", SiteLimits.sitesMax)
    guard others.count(where: { $0.relation == record.relation }) < limit else {
      throw AdminFailure(
        code: .tooLarge,
        message: "a site has at most \(limit) \(word), invitations included; make room: mesh-node site remove NAME")
    }
    // The record must be readable again. That fails if a guest's derived trust domain is too long.
    guard (try? SiteRecord(decoding: record.bytes)) == record else {
      throw AdminFailure.invalid("the trust domain \(record.trustDomain ?? "") would have more than 255 bytes")
    }
  }
}
