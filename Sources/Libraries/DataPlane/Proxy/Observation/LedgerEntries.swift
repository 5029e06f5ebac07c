import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// What a worker has counted since it was last asked.
public struct WorkerCalls: Sendable {
  public let ledger: CallLedger
  /// The metrics snapshot that supplies the labels for the source and destination pairs in the `CallLedger`.
  public let reading: MetricsReading

  /// Counts the calls that still wait for an answer, so that a hanging service shows. Then takes the ledger,
  /// and leaves an empty one.
  init(takenFrom worker: Worker) {
    for exchange in UnansweredRequests.waiting(at: worker) { RequestEntry(exchange: exchange).countWait() }
    for case let tcp as TCPForwarding in worker.connections.all {
      if tcp.phase == .relaying, !tcp.isFlow, tcp.isAwaitingAnswer { ConnectionEntry(forwarding: tcp).count(.roundTrip) }
    }
    worker.telemetry.failingPaths.forgetRecovered(at: worker.loop.now)
    ledger = exchange(&worker.telemetry.ledger, with: CallLedger())
    reading = worker.telemetry.metrics.reading
  }
}

/// Records a request in the worker thread's `CallLedger`, on the client side.
struct RequestEntry {
  let exchange: Exchange

  @inline(__always) func count(_ flow: FlowID, _ result: CallResult, nanoseconds: UInt64) {
    if FailingPaths.mayHaveFailed(result.status, result.grpcStatus) || exchange.worker.telemetry.failingPaths.mayWatch(flow) {
      return countByPath(flow, result, nanoseconds: nanoseconds)
    }
    exchange.worker.telemetry.ledger.count(flow, result, nanoseconds: nanoseconds, at: exchange.now, wayKey: wayKey) {
      way(path: "")
    }
  }

  /// Counts the request under its URL path if `FailingPaths` watches that path. It also tells `FailingPaths` of
  /// a failure that the path may explain: an application's error, a client that gave up after a long wait, or a
  /// rejection of a path that seems lost.
  @inline(never) private func countByPath(_ flow: FlowID, _ result: CallResult, nanoseconds: UInt64) {
    let bytes = exchange.head.headers.bytes
    let hasWaited = Double(nanoseconds) / 1_000_000 >= CallOutcome.abandonedAfterMilliseconds
    let mayBeOfPath = result.outcome.failure?.isOfApplication ?? (result.outcome == .abandoned && hasWaited)
    let isRejected: Bool =
      result.answer == .rejection && (result.reason == .application || result.flags.contains(.noRouteFound))
    let mayBeLost: Bool =
      isRejected
      && exchange.worker.telemetry.failingPaths.mayBeLost(
        flow, bytes.span, host: exchange.head.host, method: exchange.head.methodName, path: exchange.head.path)
    let path = exchange.worker.telemetry.failingPaths.name(
      of: flow, bytes.span, method: exchange.head.methodName, path: exchange.head.path,
      hasFailed: mayBeOfPath || mayBeLost,
      at: exchange.now)
    exchange.worker.telemetry.ledger.count(flow, result, nanoseconds: nanoseconds, at: exchange.now, wayKey: wayKey ^ path.key)
    {
      way(path: path.text)
    }
  }

  /// Called for a sample of the successful requests.
  func notePath() {
    let bytes = exchange.head.headers.bytes
    exchange.worker.telemetry.failingPaths.noteSuccess(
      bytes.span, host: exchange.head.host, method: exchange.head.methodName, path: exchange.head.path)
  }

  /// Counts an attempt that is followed by another.
  func count(retried outcome: AttemptOutcome) {
    guard exchange.peers.sourceLocal != nil else { return }
    var result = CallResult(.retriedAttempt, cause: exchange.info.cause)
    switch outcome {
    case .response(let response):
      result.status = response.status
      result.grpcStatus = response.grpcStatus
    case .perTryTimeout: result.cause = result.cause ?? .timeout
    // Do not count an attempt that was unprocessed only because of a draining workload or a replaced connection.
    case .notProcessed: guard result.cause?.isOfConnecting == true else { return }
    case .suspected: result.cause = exchange.phase.isSending ? .nodeLost : .nodeUnreachable
    case .connectFailed, .reset, .nodeLost: break
    }
    count(sourceFlow, result, nanoseconds: exchange.now.nanoseconds &- exchange.attempt.began.nanoseconds)
  }

  /// Counts a request that has no answer yet, with the time that it has waited so far.
  fileprivate func countWait() {
    guard !exchange.lease.isWaiting else { return }
    let time = exchange.now.nanoseconds &- exchange.info.began.nanoseconds
    let hasLeftNode: Bool = exchange.phase.isSending || exchange.phase.isResponding
    let ofThisNode: CallCause? = hasLeftNode ? nil : .heldByNode
    let result = CallResult(
      .waiting, flags: exchange.info.flags, cause: exchange.awaitsSilentNode ? .nodeUnreachable : ofThisNode)
    if exchange.peers.sourceLocal != nil {
      count(sourceFlow, result, nanoseconds: time)
    } else if let hop = exchange.peers.inbound?.hop(from: exchange.peers.source, exchange.caller, in: exchange.state) {
      exchange.worker.telemetry.count(received: hop, exchange.state, result, nanoseconds: time, at: exchange.now)
    }
  }

  private var sourceFlow: FlowID { exchange.worker.telemetry.flow(exchange.sourceHop, exchange.state) }

  /// A cheap hash of the endpoint and the route. The ledger calls `way(path:)` only for a key that is new to it.
  @inline(__always) private var wayKey: UInt64 {
    let route = exchange.routing.plan.route.map { $0.port << 36 ^ $0.virtualHost << 16 ^ $0.route } ?? -1
    return (exchange.lease.endpoint?.key ?? 0) &* 0x9E37_79B9_7F4A_7C15 &+ UInt64(truncatingIfNeeded: route)
  }

  @inline(never) private func way(path: String) -> CallPath {
    var way = CallPath(
      from: exchange.peers.source, to: exchange.lease.endpoint, of: exchange.routing.cluster, exchange.snapshot)
    way.route = exchange.route?.origin?.description ?? ""
    way.path = path
    return way
  }
}

/// Records a TCP connection in the worker thread's `CallLedger`.
struct ConnectionEntry {
  let forwarding: TCPForwarding

  func count(_ kind: CallResult.Kind) {
    var result =
      kind == .connectionOpened ? CallResult(kind) : CallResult(kind, flags: forwarding.flags, cause: forwarding.cause)
    // A connection has no status, so 200 marks one whose server has answered without any failure.
    let hasServerAnswered: Bool = forwarding.bytesFromServer > 0 && !forwarding.isAwaitingAnswer
    if result.isOpaque, result.cause == nil, hasServerAnswered, result.answer == .success {
      result.status = 200
    }
    let time = kind == .roundTrip ? forwarding.answerWait.length(at: forwarding.now) : 0
    let worker = forwarding.worker
    if kind != .retriedAttempt, let hop = forwarding.workloadHop {
      worker.telemetry.count(received: hop, forwarding.state, result, nanoseconds: time, at: forwarding.now)
    }
    guard forwarding.routeInput.sourceLocal != nil else { return }
    let endpoint = forwarding.endpoint ?? forwarding.failedEndpoint
    let flow = worker.telemetry.flow(forwarding.sourceHop(to: endpoint), forwarding.state)
    worker.telemetry.ledger.count(flow, result, nanoseconds: time, at: forwarding.now, wayKey: endpoint?.key ?? 0) {
      CallPath(from: forwarding.routeInput.source, to: endpoint, of: forwarding.clusterIndex, forwarding.snapshot)
    }
  }
}

extension CallPath {
  init(from source: WorkloadIndex?, to destination: WorkloadIndex?, _ snapshot: MeshSnapshot) {
    self.init()
    if let source, snapshot.workloads.indices.contains(source) { fromNode = snapshot.workloads[source].shownNode }
    guard let destination, snapshot.workloads.indices.contains(destination) else { return }
    toNode = snapshot.workloads[destination].shownNode
    replica = snapshot.workloads[destination].name
  }

  fileprivate init(from source: WorkloadIndex?, to endpoint: Endpoint?, of cluster: ClusterIndex?, _ snapshot: MeshSnapshot) {
    self.init(from: source, to: endpoint?.workload, snapshot)
    guard replica.isEmpty else { return }
    replica = endpoint.map { AddressForm.hostPort($0.address, $0.port) } ?? ""
    if let cluster, snapshot.clusters.indices.contains(cluster) { isTLS = !snapshot.clusters[cluster].tls.isPlainOutside }
  }
}
