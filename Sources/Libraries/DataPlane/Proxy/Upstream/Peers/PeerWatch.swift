import Networking
import Primitives
import SnapshotModel
import Traffic

/// Links an HTTP/2 connection to its peer's reachability. It reports late responses to the `PeerTable`, and reads the resulting
/// state from the snapshot, whose endpoints already reflect it.
struct PeerWatch {
  var connection: ConnectionReach
  /// The peer's state, as of the last `follow`.
  private(set) var reach: Reach = .reached
  /// The peer node's address; nil if the peer is a workload's own Envoy or gRPC server.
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
  /// Other sites' reachability is not tracked here, so an endpoint known to be unreachable there gets a short timeout.
  func connectTimeout(_ written: Duration) -> Duration {
    health == .unreachable && mesh?.isOfNode == false ? min(written, ProxyLimits.connectOutOfSight) : written
  }
}
