import HTTP2
import Networking
import Primitives
import Sites

/// Keeps one link to one address of another site.
final class BorderDialler {
  private let address: BorderAddress
  private let site: PeerSite
  private var link: (link: SiteLink, address: SocketAddress)?
  /// The connections being dialled, by purpose. The `.news` connection is the link itself, and its DNS lookup counts as a dial.
  private var pendingDials: [BorderHello.Lane: Int] = [:]
  private var backoff: Backoff = BorderLimits.redialling
  private var nextAttempt: Instant = .zero
  /// The failure count selects among a name's addresses, so an address that works is kept.
  private var failures: Int = 0
  private var loop: EventLoop { site.driver.loop }

  init(to address: BorderAddress, of site: PeerSite) {
    self.address = address
    self.site = site
  }

  /// Dials the lanes that the link lacks in either direction, or a new link if there is no usable one.
  ///
  /// - Parameter isWanted: false for an address that a connected site does not name any more.
  func tick(isWanted: Bool) {
    guard loop.now >= nextAttempt else { return }
    if let (link, resolved) = link, !link.isClosed, !link.channel.isPeerLeaving {
      if link.isWhole { backoff.reset() }
      for (lane, role) in [(BorderHello.Lane.callsOfDialler, HTTP2Role.client), (.callsOfListener, .server)] {
        let missingLanes: Int = BorderLimits.lanes - link.count(role) - pendingDials[lane, default: 0]
        for _ in 0..<max(0, missingLanes) {
          dial(lane, of: link.id, at: resolved) {
            if link.isClosed { $0.close("its link has ended") } else { link.addLane(role, over: $0) }
          }
        }
      }
    } else if isWanted, pendingDials[.news, default: 0] == 0 {
      link = nil
      resolve()
    }
  }

  private func resolve() {
    if let ip = IPAddress(address.host) { return dialLink(among: [ip]) }
    pendingDials[.news] = 1
    let bound: LoopBound<BorderDialler> = LoopBound(self, on: loop)
    site.driver.surroundings.lookUp(address.host) { found in
      bound.loop.post {
        bound.value.pendingDials[.news] = 0
        bound.value.dialLink(among: found)
      }
    }
  }

  private func dialLink(among found: [IPAddress]) {
    guard !found.isEmpty else { return failed("the name does not resolve") }
    let id: UInt64 = .random(in: 1 ... .max)
    let resolved: SocketAddress = .ip(found[failures % found.count], port: address.port)
    dial(.news, of: id, at: resolved) { [self] wire in
      link = (site.addLink(id, over: wire, isDialler: true), resolved)
      // Dial the link's lanes at once, and only then pause, in case the link ends right away.
      nextAttempt = .zero
      tick(isWanted: true)
      nextAttempt = loop.now + backoff.next()
    }
  }

  /// Opens one connection of a link, and calls `accepted` once both sides have proved that they know the pair's key.
  private func dial(
    _ lane: BorderHello.Lane, of link: UInt64, at resolved: SocketAddress, then accepted: @escaping (Wire) -> Void
  ) {
    guard let key = site.peer.key else { return }
    let wire: Wire
    do {
      wire = try Wire(
        .connect(to: resolved), tls: site.driver.tls.toSite, preface: [], stall: BorderLimits.stallBetweenSites, on: loop)
    } catch {
      failures += 1
      return failed((error as? SystemError).map { SystemError.text($0.code) } ?? "\(error)")
    }
    var hello = BorderHello(
      site: site.driver.plan.site, trustDomain: site.driver.plan.trustDomain, link: link, lane: lane)
    var refusal: BorderRefusal?
    pendingDials[lane, default: 0] += 1
    Greeting(over: wire, on: loop) { [self] proof in
      proof.sign(&hello, key: key, secret: site.peer.secret)
      wire.send(FrameBuffer.frame(hello.bytes))
    } greeted: { [self] frame, proof in
      switch try? BorderWelcome(decoding: frame) {
      case .accepted(let shown) where proof.isOfListener(shown, to: hello, key: key) && !site.isRemoved:
        pendingDials[lane, default: 0] -= 1
        accepted(wire)
      case .refused(let reason):
        refusal = reason
        wire.close(reason.words)
      default: wire.close("the server does not know the key of this pair of sites")
      }
    } failed: { [self] reason in
      pendingDials[lane, default: 0] -= 1
      if lane == .news { failures += 1 }
      failed(reason, isRefused: refusal?.isLasting == true)
    }
  }

  private func failed(_ reason: String, isRefused: Bool = false) {
    let pause: Duration = backoff.next()
    // Do not treat early rejections as permanent: the remote border may learn of a new invitation slightly late.
    let isLasting: Bool = isRefused && pause >= backoff.limit
    nextAttempt = loop.now + (isLasting ? BorderLimits.redialAfterRefusal : pause)
    site.failed(at: address, reason, isRefused: isLasting)
  }
}
