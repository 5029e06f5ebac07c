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
    let sockets = max(1, worker.overload.files.size / OverloadLimits.mirrorShare / worker.workerCount)
    guard worker.mirrors.begin(body.count, sockets: sockets) else {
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
    guard let call else { return worker.mirrors.end(body.count) }
    call.begin()
  }

  func callResponded(_ head: borrowing ResponseHead) { tap?.status = UInt16(clamping: head.status) }
  func callReceived(_ bytes: UnsafeBufferPointer<UInt8>) {}
  func callEnded(_ error: ProxyError?, trailers: HeaderBlock?) {
    worker.mirrors.end(bytes)
    tap?.tell(error, on: worker)
  }
}

/// The copies that one worker has in flight.
struct MirrorBudget {
  private var count = 0
  private var bytes = 0

  /// Reserves budget for a mirrored request with a body of this size. Returns false if the budget is exhausted.
  mutating func begin(_ size: Int, sockets: Int) -> Bool {
    guard count < min(sockets, ProxyLimits.mirrorsMax), bytes + size <= ProxyLimits.mirrorBytesMax else { return false }
    count += 1
    bytes += size
    return true
  }

  mutating func end(_ size: Int) {
    count -= 1
    bytes -= size
  }
}
