import HTTP2
import HTTPCodec
import Networking
import Primitives
import SnapshotModel

/// The intra-site connections that carry cross-site calls. All go to mesh ports, so no other port has to be opened.
final class NodeConnections {
  /// The open connections, each with its peer node.
  private var wires: [ObjectIdentifier: (wire: Wire, node: NodeName)] = [:]
  private var lanes: [Lane] = []
  private var toBorders: [NodeName: [Lane]] = [:]
  private var deadSince: [NodeName: Instant] = [:]
  private var sweepAt: Instant = .zero

  func tick(at now: Instant) {
    guard now >= sweepAt else { return }
    sweepAt = now + BorderLimits.slowTick
    wires = wires.filter { !$0.value.wire.isClosed }
    lanes.removeAll(where: \.wire.isClosed)
    toBorders = toBorders.mapValues { $0.filter { !$0.wire.isClosed } }
    for lane in lanes { lane.tick() }
    // Close them explicitly, since the kernel of a frozen node would keep its connections open.
    close(of: Set(deadSince.filter { now - $0.value > TCPUserTimeout.pauseMax }.keys))
  }

  func close(of gone: Set<NodeName>) {
    guard !gone.isEmpty else { return }
    for (wire, node) in wires.values where gone.contains(node) { wire.close("the node is gone") }
  }

  /// Gossip declares a node dead after a two-second pause, so open streams wait for these nodes, as TCP would.
  func wait(for dead: Set<NodeName>, at now: Instant) {
    let newlyDead: Set<NodeName> = dead.subtracting(deadSince.keys)
    deadSince = Dictionary(uniqueKeysWithValues: dead.map { ($0, deadSince[$0] ?? now) })
    guard !newlyDead.isEmpty else { return }
    for (wire, node) in wires.values where newlyDead.contains(node) && !wire.isOpen { wire.close("the node is gone") }
    for lane in lanes {
      guard let node = wires[ObjectIdentifier(lane.wire)]?.node, newlyDead.contains(node) else { continue }
      lane.outliveLink()
    }
  }

  func drain() { for lane in lanes where lane.session.role == .server { lane.drain() } }

  private func connect(to node: NodeName, for purpose: MeshPortPurpose, tls: TLSContext?, _ driver: BorderDriver) -> Wire? {
    guard let address = driver.plan.nodes[node],
      let wire = try? Wire(
        .connect(to: address), tls: tls, preface: ProxyProtocol.header(naming: purpose.authority),
        stall: BorderLimits.stallWithinSite, on: driver.loop)
    else { return nil }
    wires[ObjectIdentifier(wire)] = (wire, node)
    return wire
  }

  func openWorkload(_ route: SiteRoute, forDomain domain: String, by driver: BorderDriver) -> SocketEnd? {
    let purpose: MeshPortPurpose = .workloadForSite(serverName: Array(route.serverName.utf8), trustDomain: Array(domain.utf8))
    return connect(to: route.node, for: purpose, tls: nil, driver).map(SocketEnd.init)
  }

  func open(_ route: SiteRoute, atBorder border: NodeName, by driver: BorderDriver) -> StreamEnd? {
    if let lane = toBorders[border]?.first(where: \.hasRoom) { return lane.open(route) }
    guard let wire = connect(to: border, for: .border, tls: driver.tls.toNode, driver) else { return nil }
    let lane: Lane = addLane(.client, over: wire, expecting: border, driver)
    toBorders[border, default: []].append(lane)
    return lane.open(route)
  }

  func serve(_ socket: consuming Socket, for driver: BorderDriver) {
    guard driver.plan.isBorder,
      let wire = try? Wire(socket, tls: driver.tls.forNodes, preface: nil, stall: BorderLimits.stallWithinSite, on: driver.loop)
    else { return }
    let lane: Lane = addLane(.server, over: wire, expecting: nil, driver)
    lane.requested = { client, route in
      driver.cross(client, to: route, via: [])
      if driver.isLeaving { lane.drain() }
    }
  }

  /// Adds a lane that closes unless its TLS handshake ends in time and shows a node of this site: `expected`, or any if nil.
  private func addLane(_ role: HTTP2Role, over wire: Wire, expecting expected: NodeName?, _ driver: BorderDriver) -> Lane {
    let lane = Lane(role, over: wire, isDialler: role == .client, on: driver.loop)
    let timer: TimerToken = driver.loop.schedule(after: BorderLimits.greetingTime) { wire.close("no handshake") }
    lane.opened = { [self] in
      driver.loop.cancel(timer)
      let seconds = Int64(clamping: driver.surroundings.wallMilliseconds() / 1000)
      let identity: SPIFFEID? = try? driver.plan.trust.verifyNode(
        chain: wire.session?.peerChain ?? [], at: seconds, as: role == .server ? .client : .server)
      guard let node = identity?.node, expected == nil || node == expected else { return wire.close("no node of this site") }
      wires[ObjectIdentifier(wire)] = (wire, node)
    }
    lanes.append(lane)
    return lane
  }
}
