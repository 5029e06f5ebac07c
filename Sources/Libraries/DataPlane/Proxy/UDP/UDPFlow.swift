import Networking
import Primitives
import SnapshotModel
import Traffic

/// A UDP session between one client and one endpoint, at a gateway or at the application's node.
///
/// A flow is carried by a `TCPForwarding` whose byte stream consists of datagram capsules. So a flow is admitted, balanced,
/// counted and logged like a TCP connection. Between two nodes, that byte stream is the content of a CONNECT-UDP request.
final class UDPFlow: TimerHandler {
  private enum Phase {
    case open
    /// It takes no new client datagrams at a gateway, and ends soon.
    case lingering
    /// Its stream has been ended on this side.
    case ending
    /// The flow stays in the table, so that the client's next datagrams are dropped without another decision.
    case refused
    case closed
  }

  /// The termination details of a flow that is refused because a network filter would have had to authorize it.
  static let refusedByFilter = "filters_need_tcp"

  let tally: UDPTally
  var isAtGateway: Bool { tally.isAtGateway }
  /// Why the client's datagrams are dropped.
  private(set) var refusal: UDPTally.Drop?
  /// Its neighbours in `UDPFlows`.
  var older: UDPFlow?
  var newer: UDPFlow?

  private let worker: Worker
  private var phase = Phase.open
  private var forwarding: TCPForwarding?
  private var client: UDPClientEnd?
  /// The outstanding queries, tracked only for DNS flows at a gateway.
  private var questions: PendingDNSQueries?
  private var timer = TimerToken.none
  private var lastMoved: Instant

  init(counted tally: UDPTally, isDNS: Bool, _ worker: Worker) {
    self.tally = tally
    self.worker = worker
    questions = isDNS ? PendingDNSQueries() : nil
    lastMoved = worker.loop.now
    worker.udp.add(self)
  }

  func open(_ end: any TCPEnd, from caller: DownstreamConnectionInfo, for routeInput: TCPRouteInput) {
    var routeInput = routeInput
    routeInput.flow = self
    let forwarding = TCPForwarding(end, from: caller, for: routeInput, worker: worker)
    self.forwarding = forwarding
    client = end as? UDPClientEnd
    wake(at: lastMoved + idleLimit)
    forwarding.open()
  }

  private var idleLimit: Duration {
    if questions != nil { return UDPLimits.idleDNS }
    return isAtGateway ? UDPLimits.idle : UDPLimits.idle + UDPLimits.idleMargin
  }

  // MARK: Datagrams

  func cameFromClient(_ datagram: some Collection<UInt8>) {
    tally.fromClients.add(datagram.count)
    questions?.asked(datagram)
    moved()
  }

  func cameFromServer(_ datagram: some Collection<UInt8>) {
    tally.fromServers.add(datagram.count)
    moved()
    if questions?.answered(datagram) == true { end() }
  }

  private func moved() {
    lastMoved = worker.loop.now
    if phase == .open || phase == .lingering { worker.udp.touch(self) }
  }

  // MARK: Ends

  /// Lets in-flight replies through. The client's next datagram starts a new flow.
  func linger() {
    guard phase == .open else { return }
    phase = .lingering
    client?.leaveListener()
    wake(at: worker.loop.now + UDPLimits.linger)
  }

  /// Ends the stream gracefully, since a reset for each flow would look like an attack to the other node.
  func end() {
    guard phase == .open || phase == .lingering, let forwarding, forwarding.phase == .relaying else { return close() }
    phase = .ending
    worker.udp.remove(self)
    wake(at: worker.loop.now + UDPLimits.linger)
    (client ?? forwarding.server as? any DatagramEnd)?.endReading()
  }

  private func close() {
    guard phase != .closed else { return }
    if phase != .ending { worker.udp.remove(self) }
    phase = .closed
    worker.loop.cancel(timer)
    forwarding.take()?.close()
    guard let client = client.take() else { return }
    client.leaveListener()
    tally.drop(.unreachable, client.discard())
  }

  /// The connection that carried it has ended.
  func forwardingEnded() {
    guard let ended = forwarding.take() else { return }
    guard phase == .open, let reason = UDPTally.Drop(endOf: ended) else { return close() }
    // Count at least one drop: for a relayed flow, only the datagram that hit the closed port is known to be lost.
    tally.drop(reason, max(1, client?.discard() ?? 0))
    // A gateway remembers a flow that was denied or never opened, and drops its client's datagrams for a while. All others close.
    guard isAtGateway, !ended.wasOpened || reason == .denied else { return close() }
    phase = .refused
    refusal = reason
    wake(at: worker.loop.now + UDPLimits.refusalKept)
  }

  /// A flow keeps its endpoint while the route still includes it and its health has not worsened.
  func adopt(_ new: ServingState) {
    guard phase == .open, isAtGateway, let forwarding, let endpoint = forwarding.endpoint, let name = forwarding.cluster?.name
    else { return }
    guard let gateway = forwarding.caller.gateway(in: new), case .udp(let routes) = new.snapshot.gateways[gateway].role,
      let cluster = routes.first?.destinations.compactMap(\.cluster).first(where: { new.snapshot.clusters[$0].name == name }),
      let present = new.snapshot.clusters[cluster].endpoints.first(where: { $0.key == endpoint.key }),
      present.health == .healthy || present.health == endpoint.health
    else { return linger() }
  }

  private func wake(at deadline: Instant) {
    worker.loop.cancel(timer)
    timer = worker.loop.schedule(at: deadline, self)
  }

  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    timer = .none
    if phase == .open, worker.loop.now < lastMoved + idleLimit { wake(at: lastMoved + idleLimit) } else { end() }
  }
}

extension UDPTally.Drop {
  /// Nil for a flow that ended normally.
  fileprivate init?(endOf forwarding: TCPForwarding) {
    let flags = forwarding.flags
    if forwarding.refusal == .denied || forwarding.refusal == .deniedUnlessHTTP || forwarding.termination.hasPrefix("rbac")
      || forwarding.termination == UDPFlow.refusedByFilter
    {
      self = .denied
    } else if !flags.isDisjoint(with: [.noRouteFound, .noClusterFound]) {
      self = .noRoute
    } else if flags.contains(.noHealthyUpstream) {
      self = .noEndpoint
    } else if flags.contains(.upstreamOverflow) {
      self = .overflow
    } else if !flags.isDisjoint(with: [.upstreamConnectionFailure, .upstreamRemoteReset]) {
      self = .unreachable
    } else {
      return nil
    }
  }
}
