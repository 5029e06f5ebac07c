import Networking
import SnapshotModel
import Traffic

/// Tunnels TLS that an application on another node terminates. The TLS client uses one end of a socket pair, and the other end is
/// relayed over a mesh stream to that node. The contents are opaque to both nodes.
final class TLSCarrier: TCPConnectObserver, TCPRelayObserver {
  struct Way: Equatable {
    var endpoint: Endpoint
    /// Who calls, an index into the local workloads.
    var source: Int?
    /// The service that is called, an index into the snapshot's.
    var service: Int?
    var cluster: ClusterIndex
    var timeout: Duration
  }

  private let way: Way
  private let state: ServingState
  private let near: SocketEnd
  private let worker: Worker
  private var tunnel: UpstreamTunnel?
  private var relay: TCPRelay?

  init(_ near: SocketEnd, _ way: Way, in state: ServingState, _ worker: Worker) {
    self.way = way
    self.state = state
    self.near = near
    self.worker = worker
  }

  /// Starts relaying over the tunnel. The worker's pool retains this object until it closes.
  func open(by tunnel: UpstreamTunnel) throws(ProxyError.ConnectFailure) {
    do throws(SystemError) { try near.open() } catch { throw .unreachable }
    self.tunnel = tunnel
    worker.upstreams.add(self)
  }

  func connected(_ end: any TCPEnd) {
    let relay = TCPRelay(client: near, server: end, worker: worker, observer: self)
    self.relay = relay
    relay.start()
  }

  /// Closing also fails the TLS handshake on the other socket of the pair.
  func connectFailed(_ failure: ProxyError.ConnectFailure) { close() }

  var hasOtherEndpoint: Bool { worker.hasEndpoint(besides: way.endpoint, in: way.cluster, of: state) }

  /// No byte has left yet, so the call can go to another endpoint, as after a refused connection.
  func upstreamIsLate(_ silence: Silence) { if relay == nil, hasOtherEndpoint { close() } }

  func relayMoved(bytesFromServer: UInt64) {}
  func relayEnded(_ ending: TCPRelay.Ending) { worker.upstreams.remove(self) }

  func close() {
    worker.upstreams.remove(self)
    if let relay { return relay.stop(abortively: true) }
    near.close(abortively: false)
    tunnel?.close(abortively: true)
  }
}
