import HTTPCodec
import SnapshotModel
import Telemetry
import Traffic

/// A copy of a request for a mirror: sent once, its answer and its failure are dropped (Istio, VirtualService).
final class Mirror: ClusterCallObserver {
  private let worker: Worker
  private let bytes: Int
  private let tap: MirrorTap?

  private init(_ worker: Worker, _ bytes: Int, _ tap: MirrorTap?) {
    self.worker = worker
    self.bytes = bytes
    self.tap = tap
  }

  /// A copy that cannot be sent at once is dropped.
  static func send(_ exchange: Exchange, _ body: [UInt8], to cluster: ClusterIndex) {
    let worker = exchange.worker
    guard exchange.state === worker.state else { return }
    let sockets = max(1, worker.shared.overload.files.size / OverloadLimits.mirrorShare / worker.group.count)
    guard worker.ownCalls.beginMirror(bytes: body.count, sockets: sockets) else {
      worker.counters.mirrorsDropped += 1
      return
    }
    var head = exchange.original.head?.head ?? exchange.head
    // Do not give the mirror the `x-forwarded-client-cert` that was added for the request's own workload.
    if let before = exchange.original.clientCertificate { ForwardedClientCert.restore(before, in: &head) }
    // Istio does not trace mirrored requests.
    if let span = exchange.tracing.span {
      span.context.unsampled.write(to: &head.headers, span.tracer.policy.propagation)
    }
    let source = ClusterCall.Source(
      caller: exchange.caller, local: exchange.peers.sourceLocal, workload: exchange.peers.source)
    let terms = ClusterCall.Terms(timeout: ProxyLimits.mirrorTime, isGRPC: exchange.isGRPC, isMirror: true)
    let call = ClusterCall(
      head, body: body, requestMessages: exchange.grpc?.requestMessages.count ?? 0, to: cluster, from: source, terms, worker,
      for: Mirror(worker, body.count, MirrorTap(of: exchange, head, bodyBytes: body.count, to: cluster)))
    guard let call else { return worker.ownCalls.endMirror(bytes: body.count) }
    call.begin()
  }

  func callResponded(_ head: borrowing ResponseHead) { tap?.status = UInt16(clamping: head.status) }
  func callReceived(_ bytes: UnsafeBufferPointer<UInt8>) {}
  func callEnded(_ error: ProxyError?, trailers: HeaderBlock?) {
    worker.ownCalls.endMirror(bytes: bytes)
    tap?.tell(error, on: worker)
  }
}
