import HTTP2
import Networking
import Primitives
import Sites
import SnapshotModel

/// The connections between this border and one of another site: one for advertisements, and HTTP/2 lanes in both directions.
/// Lanes with open streams outlive the link.
final class SiteLink: WireOwner {
  let id: UInt64
  private(set) var channel: AdvertisementChannel
  private(set) var lanes: [Lane] = []
  private let wire: Wire
  private let site: PeerSite
  private let loop: EventLoop

  init(_ id: UInt64, over wire: Wire, isDialler: Bool, of site: PeerSite) {
    self.id = id
    self.wire = wire
    self.site = site
    loop = site.driver.loop
    channel = AdvertisementChannel(
      isDialler: isDialler, own: site.driver.plan.news, limits: site.peer.record.limits, at: loop.now)
    channel.isDraining = site.driver.plan.isDraining
    wire.owner = self
    if site.driver.isLeaving { leave(removingPeer: false) }
    wire.flush()
  }

  var isClosed: Bool { wire.isClosed }
  /// Whether the link is fully established, so that calls can cross in both directions.
  var isWhole: Bool { !isClosed && channel.news != nil && channel.roundTrip != nil && count(.client) > 0 && count(.server) > 0 }
  /// One of its ends is leaving or draining, so new streams take it only where there is no other way.
  var isLastResort: Bool { site.driver.isLeaving || channel.isDraining || channel.isPeerLeaving || channel.isPeerDraining }
  var streamCount: Int { lanes.reduce(0) { $0 + $1.streamCount } }

  /// The number of lanes on which this border has the role: `.client` lanes carry its calls, `.server` lanes the peer's.
  func count(_ role: HTTP2Role) -> Int { lanes.count { $0.session.role == role } }

  func addLane(_ role: HTTP2Role, over wire: Wire) {
    // Close an old connection if there are too many: the dialler may be replacing one whose failure went unnoticed here.
    if count(role) >= 2 * BorderLimits.lanes {
      lanes.first { $0.session.role == role && !$0.wire.isClosed }?.wire.close("replaced")
    }
    let lane = Lane(role, over: wire, isDialler: channel.isDialler, on: loop)
    lane.heard = { [self] in channel.heard(at: loop.now) }
    lane.requested = { [site] in site.receive($0, for: $1) }
    lane.closed = { [self] in
      lanes.removeAll { $0 === lane }
      site.driver.observeSoon()
    }
    lanes.append(lane)
    site.driver.observeSoon()
  }

  func open(_ route: SiteRoute) -> StreamEnd? {
    isClosed ? nil : lanes.filter(\.hasRoom).min { $0.streamCount < $1.streamCount }?.open(route)
  }

  func tell(_ news: SiteAdvertisement) {
    channel.own = news
    wire.flush()
  }

  func tell(isDraining: Bool) {
    channel.isDraining = isDraining
    wire.flush()
  }

  func leave(removingPeer: Bool) {
    channel.leave(removingPeer: removingPeer)
    wire.flush()
    guard removingPeer else { return }
    closeLanes()
    loop.schedule(after: SiteLimits.pingInterval) { [wire] in wire.close("removed") }
  }

  func closeLanes() { for lane in lanes { lane.wire.close("its link has ended") } }

  func tick() {
    closeIfSilent()
    // Close a silent link exactly on time rather than at the next tick, because its calls wait until it closes.
    let rest: Duration = channel.heardAt + SiteLimits.silence - loop.now
    if !isClosed, rest < BorderLimits.tick { loop.schedule(after: rest) { [self] in closeIfSilent() } }
    for lane in lanes { lane.tick() }
    wire.flush()
  }

  private func closeIfSilent() { if channel.isSilent(at: loop.now) { wire.close("no answer") } }

  func wireOpened() {}

  func wireReceived(_ bytes: UnsafeBufferPointer<UInt8>) {
    let formerAdvertisement: SiteAdvertisement? = channel.news
    let wasWhole = isWhole
    let wasLastResort = isLastResort
    do { try channel.receive(bytes, at: loop.now) } catch {
      return wire.close(error == .tooLong ? "it has more exports or CAs than the limits allow" : "its updates cannot be read")
    }
    if channel.isRemoved { return wire.close("it has removed this site") }
    if wasWhole != isWhole || wasLastResort != isLastResort || formerAdvertisement != channel.news { site.driver.observeSoon() }
    wire.flush()
  }

  func wireHasRoom(in output: inout [UInt8], for count: Int) { channel.send(into: &output, at: loop.now) }

  func wireClosed(_ reason: String) {
    site.ended(self, because: reason)
    loop.schedule(after: BorderLimits.resetDelay) { [self] in
      if channel.isRemoved || site.isRemoved { closeLanes() } else { for lane in lanes { lane.outliveLink() } }
    }
  }
}
