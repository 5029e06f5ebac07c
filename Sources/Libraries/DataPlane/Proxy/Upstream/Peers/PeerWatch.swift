import Networking
import Primitives
import SnapshotModel
import Traffic

/// Connects one HTTP/2 connection with the state of its peer: doubts go up to the `PeerTable`, and the state comes down with the
/// snapshot, whose endpoints already follow it.
struct PeerWatch {
  var connection: ConnectionReach
  /// The peer's state, as of the last `follow`.
  private(set) var reach: Reach = .reached
  /// Nil where a workload's own Envoy or gRPC server listens.
  private let host: String?
  private let address: SocketAddress
  private(set) var isDoubting: Bool = false

  init(_ route: Endpoint.MeshRoute, at address: SocketAddress, on worker: Worker) {
    connection = ConnectionReach(connectingAt: worker.loop.now, toleratesPings: route.isOfNode)
    host = route.isOfNode ? route.address : nil
    self.address = address
    _ = follow(worker.state)
  }

  /// Returns whether the peer's state has changed.
  mutating func follow(_ state: ServingState) -> Bool {
    let new = host.flatMap { state.unreachedPeers[$0] } ?? .reached
    return exchange(&reach, with: new) != new
  }

  @inline(__always) mutating func hear(on worker: Worker) {
    connection.hear()
    if exchange(&isDoubting, with: false), let host { worker.peerTable?.feed(.traffic, for: host) }
  }

  mutating func doubt(roundTrip: Duration, on worker: Worker) {
    isDoubting = true
    if let host { worker.peerTable?.doubt(host, at: address, roundTrip: roundTrip) }
  }

  mutating func check(_ descriptor: Int32, heardAt: Instant, isAwaited: Bool, on worker: Worker) -> ConnectionReach.Verdict {
    var roundTrip = Duration.zero
    let verdict = connection.check(at: worker.loop.now, heardAt: heardAt, peer: reach, isAwaited: isAwaited) {
      roundTrip = Socket.roundTrip(of: descriptor)
      return roundTrip
    }
    if verdict.isLate { doubt(roundTrip: roundTrip, on: worker) }
    return verdict
  }
}

extension Endpoint {
  /// Other sites have no state here, so an endpoint that is known to be out of reach there gets only a short try.
  func connectTimeout(_ written: Duration) -> Duration {
    health == .unreachable && mesh?.isOfNode == false ? min(written, ProxyLimits.connectOutOfSight) : written
  }
}
