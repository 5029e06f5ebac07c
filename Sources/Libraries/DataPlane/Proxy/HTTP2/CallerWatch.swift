import HTTP2
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Watches a connection from another node, and resets it after the same silence as the caller would. So applications learn of a lost caller.
final class CallerWatch: TimerHandler {
  private let connection: HTTP2DownstreamConnection
  private let descriptor: Int32
  private var watch: PeerWatch
  private var patience: Patience
  private var keepAlive = PeerKeepAlive.usual
  private var heardAt: Instant
  private var timer: TimerToken = .none

  private var worker: Worker { connection.worker }

  init(of connection: HTTP2DownstreamConnection, on descriptor: Int32, _ patience: Patience) {
    self.connection = connection
    self.descriptor = descriptor
    self.patience = patience
    watch = PeerWatch(servingOn: connection.worker)
    heardAt = connection.heardAt
  }

  /// Adopts the patience that the caller's node has announced, and sets TCP keepalive to match.
  func take(_ told: Patience) {
    patience = told
    let wanted = PeerKeepAlive(patience: told.present)
    let previous = exchange(&keepAlive, with: wanted)
    if previous != wanted { wanted.apply(to: descriptor) }
  }

  /// Checks the connection from now on, for as long as it has streams.
  func start() { check(after: ReachLimits.quietCheckInterval) }

  func stop() { timer.cancel(on: worker.loop) }

  /// Takes the state of the caller's node from a new snapshot.
  func followPeer() {
    guard timer != .none else { return }
    let hasChanged = updatePeerState()
    if hasChanged { check() }
  }

  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    timer = .none
    if !watch.isOfNode { watch.host = connection.caller.peer?.claimedNode.flatMap(worker.shared.peerTable.host) }
    _ = updatePeerState()
    check()
  }

  /// Tells the watch of bytes that the caller has sent since the last update, and of the state of the caller's node.
  /// Returns whether that state has changed.
  private func updatePeerState() -> Bool {
    let previouslyHeardAt = heardAt
    heardAt = connection.heardAt
    if heardAt != previouslyHeardAt { watch.hear(on: worker) }
    guard watch.follow(on: worker) else { return false }
    // A restarted host answers with a reset.
    if watch.reach == .reached { connection.ping() }
    return true
  }

  private func check(after delay: Duration) {
    worker.loop.cancel(timer)
    timer = worker.loop.schedule(after: delay, self)
  }

  private func check() {
    guard connection.requestsUnderWay > 0 else {
      stop()
      watch.connection.rest()
      return connection.watchAtNextRequest()
    }
    let verdict = watch.check(descriptor, heardAt: heardAt, isAwaited: false, on: worker) {
      patience.withOtherInstance < patience.present && hasOtherInstance ? patience.withOtherInstance : patience.present
    }
    guard verdict.reach != .lost else { return connection.reset() }
    if verdict.sendsPing { connection.ping() }
    check(after: verdict.again)
  }

  /// Whether this node reaches a healthy instance on another host, of the service and port that the streams have called.
  private var hasOtherInstance: Bool {
    let state = worker.state
    guard let call = connection.anyExchange, let called = call.peers.inbound, let index = called.service,
      let local = connection.caller.peer?.target(in: state)?.localWorkload
    else { return false }
    let service = call.snapshot.services[index]
    return service.ports.contains { port in
      guard let cluster = state.ownCluster(of: Array(service.host.utf8), port: port.number, seenBy: local) else { return false }
      let endpoints = state.snapshot.clusters[cluster].endpoints
      return endpoints.contains { $0.isLocal && $0.port == called.port }
        && endpoints.contains { !$0.isLocal && $0.health == .healthy }
    }
  }
}
