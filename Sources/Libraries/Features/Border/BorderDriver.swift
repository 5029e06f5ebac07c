import Networking
import Primitives
import Sites
import SnapshotModel

/// Reconciles the border's connections with the plan, and reports their state. Confined to the border's loop for the life of the
/// process.
final class BorderDriver: TurnHandler {
  struct Contexts {
    let toSite: TLSContext
    let forSites: TLSContext
    /// The TLS contexts for this site's nodes. `NodeConnections` verifies peers against the current trust bundle.
    let toNode: TLSContext
    let forNodes: TLSContext

    init(_ plan: BorderPlan) throws(TLSError) {
      toSite = try .client(identity: nil, trust: .nobody, protocols: [BorderLimits.protocolName])
      forSites = try .server(identity: plan.identity, trust: .nobody, protocols: [BorderLimits.protocolName])
      toNode = try .client(identity: plan.identity, trust: .reported(plan.trust), protocols: ["h2"])
      forNodes = try .server(identity: plan.identity, trust: .reported(plan.trust), protocols: ["h2"])
    }
  }

  let loop: EventLoop
  let surroundings: BorderRuntime.Surroundings
  let nodes = NodeConnections()
  private(set) var plan: BorderPlan
  private(set) var tls: Contexts
  private(set) var sites: [DNSLabel: PeerSite] = [:]
  private(set) var exported: Set<SiteRoute>
  private(set) var isLeaving: Bool = false
  /// The process is about to end, and would cut off a stream that began now.
  private(set) var isClosed: Bool = false
  private let port = BorderPort()
  /// Until then, just after the start, a call that has no way to its site waits for one instead of being refused.
  private let settledAt: Instant = EventLoop.monotonicNow() + BorderLimits.settlingTime
  private var observed = BorderObservation()
  private var isObserving: Bool = false

  init(_ plan: BorderPlan, on loop: EventLoop, in surroundings: BorderRuntime.Surroundings) throws(TLSError) {
    self.plan = plan
    self.loop = loop
    self.surroundings = surroundings
    tls = try Contexts(plan)
    exported = plan.news.routes(into: plan.site)
  }

  func start() {
    use(plan)
    tick()
  }

  /// Adopts a plan: renews the TLS contexts, updates the connections to nodes and sites, and tells the links what has changed.
  func use(_ new: BorderPlan) {
    let old: BorderPlan = plan
    plan = new
    if new.identity.chain != old.identity.chain { tls = (try? Contexts(new)) ?? tls }
    if new.nodes != old.nodes || new.deadNodes != old.deadNodes {
      let formerMembers: Set<NodeName> = old.deadNodes.union(old.nodes.keys)
      let departedMembers: Set<NodeName> = formerMembers.subtracting(new.deadNodes).subtracting(new.nodes.keys)
      nodes.close(of: departedMembers)
      nodes.wait(for: new.deadNodes, at: loop.now)
    }
    // A changed key means a new pairing, even if the site's name is the same.
    for (name, site) in sites where new.peers[name] == nil || new.peers[name]?.key != site.peer.key { remove(name) }
    for (name, peer) in new.peers {
      if let site = sites[name] { site.peer = peer } else { sites[name] = PeerSite(peer, of: self) }
    }
    if new.news != old.news {
      exported = new.news.routes(into: new.site)
      for link in sites.values.flatMap(\.links) { link.tell(new.news) }
    }
    if new.isDraining != old.isDraining { for link in sites.values.flatMap(\.links) { link.tell(isDraining: new.isDraining) } }
    observeSoon()
  }

  func remove(_ site: DNSLabel) { sites.removeValue(forKey: site)?.remove() }

  func leave() {
    isLeaving = true
    port.stopAccepting()
    nodes.drain()
    for link in sites.values.flatMap(\.links) { link.leave(removingPeer: false) }
    observeSoon()
  }

  /// Returns the number of open streams. If there are none, the border takes no new ones from now on.
  func closeIfIdle() -> Int {
    let count: Int = sites.values.reduce(0) { $0 + $1.streamCount }
    if count == 0 { isClosed = true }
    return count
  }

  private func tick() {
    port.tick(for: self)
    nodes.tick(at: loop.now)
    for site in sites.values { site.tick() }
    observeSoon()
    loop.schedule(after: plan.isBorder ? BorderLimits.tick : BorderLimits.slowTick) { [self] in tick() }
  }

  // MARK: Calls of this site

  func carry(_ socket: consuming Socket, to route: SiteRoute, via borders: [NodeName]) {
    guard let wire = try? Wire(socket, tls: nil, preface: nil, stall: nil, on: loop) else { return }
    cross(SocketEnd(wire), to: route, via: borders.filter { $0 != plan.node })
  }

  /// Relays a client to another site, over this node's own links or through another border.
  ///
  /// - Parameter borders: the other borders to try. It is empty for a stream from another node, which could otherwise loop.
  func cross(_ client: any RelayEnd, to route: SiteRoute, via borders: [NodeName]) {
    let site: PeerSite? = sites[route.site]
    let overOwnLinks: [Relay.Way] = site?.ways(to: route) ?? []
    let throughBorders: [Relay.Way] = borders.map { border in { [self] in nodes.open(route, atBorder: border, by: self) } }
    if overOwnLinks.isEmpty, throughBorders.isEmpty, loop.now < settledAt, !client.isGone {
      loop.schedule(after: BorderLimits.tick / 4) { [self] in cross(client, to: route, via: borders) }
      return
    }
    // The ways are tried in order. This node's links come last if they are all about to end.
    let ways: [Relay.Way] = site?.hasLastingLink == true ? overOwnLinks + throughBorders : throughBorders + overOwnLinks
    Relay.connect(client, by: ways[...])
  }

  // MARK: Observations

  func observeSoon() {
    guard !isObserving else { return }
    isObserving = true
    loop.atEndOfTurn(self)
  }

  func turnEnded() {
    isObserving = false
    var seen = BorderObservation()
    seen.sites = sites.mapValues(\.observation)
    seen.problem = port.problem
    guard seen != observed else { return }
    observed = seen
    surroundings.observed(seen)
  }
}
