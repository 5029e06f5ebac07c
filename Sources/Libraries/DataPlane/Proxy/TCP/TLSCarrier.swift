import Networking
import SnapshotModel
import Traffic

/// Carries TLS that ends in an application of another node: from one of a pair of sockets, whose other one has the client's side of TLS,
/// to a stream of the mesh connection to that node. What is inside is opaque to both nodes' relays.
final class TLSCarrier: TCPConnectObserver, TCPRelayObserver {
  struct Way: Equatable {
    var endpoint: Endpoint
    /// Who calls, an index into the local workloads.
    var source: Int?
    /// The service that is called, an index into the snapshot's.
    var service: Int?
    var timeout: Duration
    var hasOtherEndpoint: Bool
  }

  let hasOtherEndpoint: Bool
  private let near: SocketEnd
  private let worker: Worker
  private var tunnel: UpstreamTunnel?
  private var relay: TCPRelay?

  init(_ near: SocketEnd, hasOtherEndpoint: Bool, _ worker: Worker) {
    self.hasOtherEndpoint = hasOtherEndpoint
    self.near = near
    self.worker = worker
  }

  /// The worker holds it until its end.
  func open(by tunnel: UpstreamTunnel) throws(ProxyError.ConnectFailure) {
    do throws(SystemError) { try near.open() } catch { throw .unreachable }
    self.tunnel = tunnel
    worker.carriers[ObjectIdentifier(self)] = self
  }

  func connected(_ end: any TCPEnd) {
    let relay = TCPRelay(client: near, server: end, worker: worker, observer: self)
    self.relay = relay
    relay.start()
  }

  /// The handshake of the other side ends with it.
  func connectFailed(_ failure: ProxyError.ConnectFailure) { close() }

  func wouldRetry(after failure: UpstreamFailure) -> Bool { relay == nil && hasOtherEndpoint }

  func relayMoved() {}
  func relayEnded(_ ending: TCPRelay.Ending) { worker.carriers[ObjectIdentifier(self)] = nil }

  func close() {
    worker.carriers[ObjectIdentifier(self)] = nil
    if let relay { return relay.stop(abortively: true) }
    near.close(abortively: false)
    tunnel?.close(abortively: true)
  }
}
