import HTTP2
import Networking
import Primitives
import Sites
import SnapshotModel

/// This border's links with one other site.
final class PeerSite {
  let driver: BorderDriver
  var peer: BorderPlan.Peer
  var enrolment: BorderObservation.Enrolment?
  private(set) var links: [SiteLink] = []
  /// The ended links whose lanes still have streams.
  private var endedLinks: [SiteLink] = []
  private(set) var isRemoved: Bool = false
  private var diallers: [BorderAddress: BorderDialler] = [:]
  private var dialFailures: [BorderAddress: (reason: String, isRefused: Bool)] = [:]
  private var lastEnd: (reason: String, isRefused: Bool)?
  private var heardAtMilliseconds: UInt64 = 0
  private var overflowedAt: Instant?

  /// How long a refused stream is reported as a problem.
  private static let overflowShown: Duration = .seconds(60)

  init(_ peer: BorderPlan.Peer, of driver: BorderDriver) {
    self.peer = peer
    self.driver = driver
  }

  private var isGuest: Bool { peer.record.relation == .guest }
  private var streamsMax: Int { isGuest ? BorderLimits.guestStreamsMax : BorderLimits.streamsMax }
  var hasRoomForLink: Bool { links.count < (isGuest ? BorderLimits.guestLinksMax : BorderLimits.linksMax) }

  var streamCount: Int { (links + endedLinks).reduce(0) { $0 + $1.streamCount } }

  func tick() {
    endedLinks.removeAll(where: \.lanes.isEmpty)
    for link in links + endedLinks { link.tick() }
    guard !driver.isLeaving else { return }
    // Once the site advertises its addresses, only those are dialled. Until then, every recorded address is.
    let advertised: [BorderAddress] = links.filter { !$0.channel.isPeerLeaving }.flatMap { $0.channel.news?.addresses ?? [] }
    diallers = diallers.filter { peer.record.addresses.contains($0.key) }
    for address in peer.record.addresses {
      if diallers[address] == nil { diallers[address] = BorderDialler(to: address, of: self) }
      diallers[address]?.tick(isWanted: advertised.isEmpty || advertised.contains(address))
    }
  }

  func remove() {
    isRemoved = true
    diallers = [:]
    for link in links { link.leave(removingPeer: true) }
    for link in endedLinks { link.closeLanes() }
  }

  // MARK: Links

  func addLink(_ id: UInt64, over wire: Wire, isDialler: Bool) -> SiteLink {
    let link = SiteLink(id, over: wire, isDialler: isDialler, of: self)
    links.append(link)
    dialFailures = [:]
    return link
  }

  /// Keeps an ended link for the streams that its lanes still carry, and notes why it ended and when the site was last heard.
  func ended(_ link: SiteLink, because reason: String) {
    links.removeAll { $0 === link }
    endedLinks.append(link)
    if link.channel.isRemoved { for link in endedLinks { link.closeLanes() } }
    if endedLinks.count > (isGuest ? BorderLimits.guestLinksMax : BorderLimits.endedLinksMax) {
      endedLinks.removeFirst().closeLanes()
    }
    lastEnd = (reason, link.channel.isRemoved)
    if link.channel.news != nil {
      let now = driver.surroundings.wallMilliseconds()
      let age = driver.loop.now - link.channel.heardAt
      heardAtMilliseconds = now - min(now, UInt64(max(0, age.inMilliseconds)))
    }
    driver.observeSoon()
  }

  func failed(at address: BorderAddress, _ reason: String, isRefused: Bool) {
    dialFailures[address] = ("\(address): \(reason)", isRefused)
  }

  // MARK: Streams

  var hasLastingLink: Bool { links.contains { $0.count(.client) > 0 && !$0.isLastResort } }

  /// Orders the links: first those whose peer is not leaving or draining, then those with no missed PING, then by fewest streams.
  func ways(to route: SiteRoute) -> [Relay.Way] {
    func rank(_ link: SiteLink) -> (Int, Int, Int) {
      let isLate: Bool = driver.loop.now - link.channel.heardAt > SiteLimits.silence / 2
      let departure = if link.channel.isPeerLeaving { 2 } else if link.channel.isPeerDraining { 1 } else { 0 }
      return (departure, isLate ? 1 : 0, link.streamCount)
    }
    return links.filter { $0.count(.client) > 0 }.sorted { rank($0) < rank($1) }.map { [driver] link in
      { driver.isClosed ? nil : link.open(route) }
    }
  }

  /// Accepts a stream from the remote site, which may connect only to an exported port of this site.
  func receive(_ client: StreamEnd, for route: SiteRoute) {
    guard !isRemoved, driver.exported.contains(route), let domain = peer.record.trustDomain else {
      return client.refuse(.notExported)
    }
    guard !driver.isClosed else { return client.refuse(.noWay) }
    let incomingLanes = (links + endedLinks).lazy.flatMap(\.lanes).filter { $0.session.role == .server }
    let incomingStreams: Int = incomingLanes.reduce(0) { $0 + $1.streamCount }
    guard incomingStreams <= streamsMax else {
      overflowedAt = driver.loop.now
      return client.refuse(.tooManyStreams)
    }
    Relay.connect(client, by: [{ [driver] in driver.nodes.openWorkload(route, forDomain: domain, by: driver) }])
  }

  var observation: BorderObservation.Site {
    var seen = BorderObservation.Site()
    let establishedLinks: [SiteLink] = links.filter(\.isWhole)
    let lastingLinks: [SiteLink] = establishedLinks.filter { !$0.channel.isPeerLeaving }
    seen.enrolment = enrolment
    // Prefer the advertisements of peers that are staying, since a replaced process sends no updates.
    seen.news = (lastingLinks.isEmpty ? establishedLinks : lastingLinks).compactMap(\.channel.news).max {
      $0.knowsLess(than: $1)
    }
    seen.status.isConnected = !establishedLinks.isEmpty
    // The sum of the links' random ids is a fingerprint, which changes whenever the set of preferred links does.
    seen.status.paths = establishedLinks.filter { !$0.isLastResort }.reduce(0) { $0 &+ $1.id }
    seen.status.roundTrip = establishedLinks.compactMap(\.channel.roundTrip).min() ?? 0
    if establishedLinks.isEmpty {
      let dialled: [(reason: String, isRefused: Bool)] = peer.record.addresses.compactMap { dialFailures[$0] }
      let failure: (reason: String, isRefused: Bool)? = dialled.first(where: \.isRefused) ?? dialled.first ?? lastEnd
      let waitsToBeDialled: Bool = peer.record.addresses.isEmpty
      seen.status.problem = failure?.reason ?? (waitsToBeDialled ? "no border of that site has dialled in" : "connecting")
      seen.status.isRefused = failure?.isRefused == true || lastEnd?.isRefused == true
      seen.status.heardAt = heardAtMilliseconds
    } else if let overflowedAt, driver.loop.now - overflowedAt < Self.overflowShown {
      seen.status.problem = "its connections beyond \(streamsMax) at one border are refused"
    }
    return seen
  }
}
