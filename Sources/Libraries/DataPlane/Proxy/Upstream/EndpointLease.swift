import Networking
import Primitives
import SnapshotModel
import Traffic

/// The resources that one call holds in an upstream cluster: the endpoint of the current attempt, and the call's counts in the
/// load balancer and the circuit breakers. Each request, TCP connection, UDP flow and call of the proxy itself has one lease.
///
/// An attempt goes through `bind`, `pick`, `acquire`, `beginAttempt`, `report` and `release`. `release` gives back only what
/// the lease still holds, so every code path that ends a call may safely call it. The lease's owner decides whether another
/// attempt follows.
struct EndpointLease {
  /// What the circuit breakers count the call as.
  enum Share {
    case request, retry
    /// A request that the proxy originates, which does not count towards a retry budget's interval.
    case ownRequest
    /// An opaque connection, which is counted once for all of its attempts.
    case connection
  }

  private(set) var cluster: UpstreamClusterState?
  /// The endpoint of the latest attempt. It outlasts the release, for metrics and logs.
  private(set) var endpoint: Endpoint?
  /// The keys of the endpoints that another attempt should avoid.
  private(set) var tried: [UInt64] = []
  private var picked: PickResult?
  private var share: Share?
  /// Whether the balancer counts an attempt at `endpoint`.
  private(set) var isActive = false
  /// Whether the endpoint's node has been silent during the attempt.
  private(set) var isSuspected: Bool = false
  /// Whether the call is counted as pending, because the cluster has no endpoint for it.
  private(set) var isWaiting = false

  /// Whether the load balancer needs a hash of the call. The getter is mutating so that it can borrow the cluster.
  var isSticky: Bool {
    @inline(__always) mutating get { lend(ifSet: &cluster) { $0.balancer.isSticky } ?? false }
  }

  @inline(__always) var isAtThisNode: Bool { isActive && endpoint?.isLocal == true }

  /// Prepares a released lease for another call, and keeps its storage.
  @inline(__always) mutating func reset() {
    assert(share == nil && !isActive && !isWaiting, "the last call has released its lease")
    cluster = nil
    endpoint = nil
    picked = nil
    // There is nearly always one element, and `removeAll` costs as much as popping four.
    while tried.popLast() != nil {}
  }

  /// Uses the worker's latest balancer for a cluster of the call's state. If that cluster is gone, the last balancer stays.
  @inline(__always) mutating func bind(to index: ClusterIndex, of state: ServingState, on worker: Worker) {
    guard let latest = worker.clusterState(index, of: state) else { return }
    if share != nil, latest !== cluster { release(on: worker) }
    cluster = latest
  }

  /// Returns the balancer's choice, or nil if it has none or the call does not accept it. Nothing is counted yet.
  @inline(__always) mutating func pick(
    _ request: PickRequest, in index: ClusterIndex, of snapshot: MeshSnapshot, on worker: Worker,
    where isAccepted: (PickResult) -> Bool
  ) -> Endpoint? {
    assert(!isActive, "the last attempt has ended")
    let choice = lend(ifSet: &cluster) { $0.balancer.pick(request, now: worker.loop.now, random: &worker.random) }
    guard case .endpoint(let result)? = consume choice, isAccepted(result) else { return nil }
    let endpoint = worker.clusterManager.endpoint(of: result, in: index, of: snapshot)
    picked = consume result
    return endpoint
  }

  /// Counts the call in the circuit breakers, unless it is counted already. Returns false if a breaker is open.
  @inline(__always) mutating func acquire(_ wanted: Share, within policy: ConnectionPoolPolicy, at now: Instant) -> Bool {
    guard share == nil else { return true }
    let hasRoom = lend(ifSet: &cluster) { cluster in
      if wanted == .connection { return cluster.load.openConnection(policy, isFirst: false) }
      guard cluster.load.beginRequest(policy) else { return false }
      if wanted != .ownRequest, policy.retryBudget != nil { cluster.load.note(policy.retryBudget, at: now) }
      if wanted == .retry { cluster.load.beginRetry() }
      return true
    }
    if hasRoom == true { share = wanted }
    return hasRoom == true
  }

  /// Counts an attempt at the picked endpoint. The caller may have filled in the endpoint's port.
  @inline(__always) mutating func beginAttempt(at endpoint: Endpoint) {
    assert(share != nil && endpoint.key == picked?.key, "the endpoint was picked, and the circuit breakers have room")
    lendPick { $0.started($1) }
    isActive = true
    isSuspected = false
    self.endpoint = endpoint
    tried.append(endpoint.key)
  }

  /// Tells outlier detection how the active attempt went.
  @inline(__always) mutating func report(_ result: HostResult, at now: Instant) {
    guard isActive else { return }
    var result = result
    if isSuspected, result == .connectFailed || result == .localOriginFailure { result = .nodeSilent }
    lendPick { $0.report(result, $1, now: now) }
  }

  /// Notes that the endpoint's node is silent or cannot be connected to, which never counts against its workloads.
  mutating func suspectNode() { isSuspected = endpoint?.mesh?.isOfNode == true }

  /// Decides what a call does about the silence of its endpoint's node. Returns nil if its attempt goes on alone.
  mutating func decide(in silence: Silence, _ input: RetryInput, hasOtherEndpoint: Bool, on worker: Worker) -> RetryDecision? {
    suspectNode()
    guard hasOtherEndpoint || silence.mayReconnect else { return nil }
    let decision = RetryDecision(input, random: &worker.random)
    guard decision.sendsAgain else { return nil }
    if silence.isUnexplained { report(.nodeSilent, at: worker.loop.now) }
    return decision
  }

  /// Returns a lease that keeps the attempt counted at the balancer, so that this one is free for another beside it.
  mutating func setAttemptAside() -> EndpointLease {
    var aside = self
    aside.share = nil
    isActive = false
    return aside
  }

  /// Goes on with an attempt that was set aside. The lease must have been released.
  mutating func resume(_ aside: EndpointLease) {
    assert(share == nil && !isActive, "a lease is released before it resumes another attempt")
    let tried = tried
    self = aside
    self.tried = tried
  }

  /// Ends the attempt at the balancer, and keeps the call's share of the circuit breakers.
  @inline(__always) mutating func endAttempt() {
    if exchange(&isActive, with: false) { lendPick { $0.finished($1) } }
  }

  /// Ends the attempt and gives back the call's share, which may let a queued request go on.
  @inline(__always) mutating func release(on worker: Worker, wakingOthers: Bool = true) {
    endAttempt()
    guard let released = share.take() else { return }
    lend(ifSet: &cluster) { cluster in
      if released == .connection { cluster.load.closedConnection() } else { cluster.load.endRequest() }
      if released == .retry { cluster.load.endRetry() }
      if wakingOthers { worker.connectionQueues.wakeNext(of: cluster.load) }
    }
  }

  @inline(__always) private mutating func lendPick(to body: (LoadBalancer, PickResult) -> Void) {
    lend(ifSet: &cluster) { cluster in lend(ifSet: &picked) { body(cluster.balancer, $0) } }
  }

  // MARK: Between attempts

  mutating func forgetEndpoint() { endpoint = nil }
  mutating func allowLastEndpointAgain() { _ = tried.popLast() }
  mutating func allowAllEndpoints(except avoided: [UInt64] = []) { tried = avoided }
  mutating func allowAllEndpoints(exceptLast isLastAvoided: Bool) { tried = tried.suffix(isLastAvoided ? 1 : 0) }

  /// Counts the call as pending until `endWait`. Returns the pause before its next attempt, or nil if it has to fail now.
  mutating func beginWait(in index: ClusterIndex, of snapshot: MeshSnapshot, on worker: Worker, waited: Duration) -> Duration? {
    guard let cluster, let limit = worker.clusterManager.waitLimit(of: index, in: snapshot), waited < limit else { return nil }
    let waiters = snapshot.clusters[index].connectionPool.maxPendingRequests ?? ProxyLimits.endpointWaitersMax
    guard cluster.load.beginPending(ConnectionPoolPolicy(maxPendingRequests: waiters)) else { return nil }
    isWaiting = true
    return min(ProxyLimits.endpointWaitInterval, limit - waited)
  }

  @inline(__always) mutating func endWait() {
    if exchange(&isWaiting, with: false) { cluster?.load.endPending() }
  }
}

extension Endpoint {
  var isAtOtherNode: Bool { mesh != nil && !isLocal }
}

extension Cluster {
  /// Whether the endpoints are names, and none of them has an address.
  var hasNoAddress: Bool { discovery == .dns && !endpoints.contains { IPAddress($0.address) != nil } }
}

extension HostResult {
  /// - Parameter status: 0 if no response came.
  @inline(__always) init(status: Int) { self = status == 0 ? .localOriginFailure : .response(status: UInt16(clamping: status)) }
}
