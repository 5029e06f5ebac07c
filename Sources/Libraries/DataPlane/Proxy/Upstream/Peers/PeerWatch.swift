import Networking
import Primitives
import SnapshotModel
import Traffic

/// Links one end of an HTTP/2 connection to its peer's reachability, which it reads from the snapshot, as the endpoints do.
/// The caller's end also reports late responses to the `PeerTable`.
struct PeerWatch {
  var connection: ConnectionReach
  /// The address of the peer's node; nil if the peer is a workload's own Envoy or gRPC server.
  var host: String?
  /// Where to probe the peer. The server's end has no probes sent, since a node may call others that cannot call it.
  private var meshPort: SocketAddress?
  private var silentSince: Instant = .zero
  /// A late answer has been reported, and nothing has come since.
  private(set) var isDoubting: Bool = false

  init(calling route: Endpoint.MeshRoute, at address: SocketAddress, on worker: Worker) {
    connection = ConnectionReach(connectingAt: worker.loop.now, toleratesPings: route.isOfNode)
    host = route.isOfNode ? route.address : nil
    meshPort = address
    _ = follow(on: worker)
  }

  init(servingOn worker: Worker) {
    connection = ConnectionReach(connectingAt: worker.loop.now, toleratesPings: true)
    connection.hear()
  }

  /// The peer's state, as of the last `follow`.
  var reach: Reach { connection.peer }
  var isOfNode: Bool { host != nil }

  /// Returns whether the peer's state has changed.
  mutating func follow(on worker: Worker) -> Bool {
    guard let host else { return false }
    let newReach = worker.state.unreachedPeers[host] ?? .reached
    guard newReach != reach else { return false }
    if reach == .reached { silentSince = worker.loop.now }
    let isNewProcess = worker.shared.peerTable.hasRestarted(host, since: silentSince)
    connection.follow(newReach, isNewProcess: isNewProcess, at: worker.loop.now)
    return true
  }

  @inline(__always) mutating func hear(on worker: Worker) {
    connection.hear()
    if exchange(&isDoubting, with: false), let host { worker.shared.peerTable.feed(.traffic, for: host) }
  }

  mutating func doubt(roundTrip: Duration, on worker: Worker) {
    guard let meshPort, let host else { return }
    isDoubting = true
    worker.shared.peerTable.doubt(host, at: meshPort, roundTrip: roundTrip)
  }

  mutating func check(
    _ descriptor: Int32, heardAt: Instant, isAwaited: Bool, on worker: Worker, patience: () -> Duration?
  ) -> ConnectionReach.Verdict {
    var roundTrip = Duration.zero
    let verdict = connection.check(at: worker.loop.now, heardAt: heardAt, isAwaited: isAwaited, patience: patience) {
      let known = Socket.liveness(of: descriptor)
      roundTrip = known.roundTrip
      return ConnectionReach.Line(
        roundTrip: roundTrip, unansweredKeepAlives: known.unansweredProbes, sinceRetransmission: known.sinceRetransmission,
        sinceAcknowledgement: known.sinceAcknowledgement)
    }
    if verdict.isLate { doubt(roundTrip: roundTrip, on: worker) }
    return verdict
  }
}

extension Endpoint {
  /// Other sites' reachability is not tracked here, so an endpoint known to be unreachable there gets a short timeout.
  func connectTimeout(_ written: Duration) -> Duration {
    health == .unreachable && mesh?.isOfNode == false ? min(written, ProxyLimits.connectOutOfSight) : written
  }
}
