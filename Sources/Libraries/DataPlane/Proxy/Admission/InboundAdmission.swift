import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// Tracks an inbound call to a local workload, from admission to completion. Only this type knows the application's address, so
/// no call can bypass the admission pipeline.
struct InboundAdmission {
  enum Share { case request, connection }

  let target: InboundTarget
  /// Nil where the application is called without limits.
  let limits: ApplicationLimits?
  /// Set where the application was called by an address outside the mesh.
  let addressed: AddressedCall?
  /// Counts the workload's active calls, so that a draining workload can wait for them to finish.
  private let activity: WorkloadActivity
  /// A newer serving state, set if the workload registered after the call began and is missing from the call's state.
  private let newer: ServingState?
  /// The flags of the workload's refusal.
  private(set) var refusal: ResponseFlags = []
  /// A policy has refused the call, not a limit.
  private(set) var isDenied = false
  /// Set for a sampled request.
  var span: TraceSpan?
  /// Whether the request has passed every step. Only then may another attempt skip them.
  var hasPassed = false
  /// How often the workload's side has retried a call from this node.
  var retries: Int = 0
  /// The capacity that the call currently holds in the application's limits.
  private var share: Share?

  init(_ target: InboundTarget, _ addressed: AddressedCall?, in state: ServingState) {
    self.target = target
    self.addressed = addressed
    limits = target.cluster.map { state.applicationLimits[$0] }
    activity = state.activity[target.localWorkload]
    newer = target.isNew ? state : nil
    activity.began()
  }

  /// Whether all callers share one connection pool. With limits they must, or one pool's idle connections could use up the limit.
  var hasOnePool: Bool { limits != nil && addressed?.isUsual != false }

  /// The address at which the application listens.
  func application(in state: ServingState) -> (host: String, port: UInt16) {
    let snapshot = (newer ?? state).snapshot
    if let index = target.cluster, let endpoint = snapshot.inbound[index].endpoints.first {
      return (endpoint.address, endpoint.port)
    }
    let workload = snapshot.localWorkloads[target.localWorkload]
    guard target.isUndeclared else { return (workload.address, target.port) }
    let address = (newer ?? state).otherPorts.address(ofPort: target.port, of: workload, at: target.localWorkload)
    // Without an address, return port 0, which the connector reports as a refused connection.
    return address.map { ($0, target.port) } ?? (workload.address, 0)
  }

  /// The origin of a new connection to the application, which makes the connector check who listens.
  func origin(in state: ServingState) -> CallOrigin {
    // An undeclared port was found by its owner. A caller that chose another address of the host may mean another program.
    guard !target.isUndeclared, addressed?.isRegistered != false else { return .node }
    return CallOrigin(application: (newer ?? state).application(ofLocal: target.localWorkload))
  }

  /// Whether the application gets the request by HTTP/2. That is up to its port, wherever the caller runs.
  ///
  /// - Parameter cluster: the cluster that a caller on this node was routed to; nil for any other caller.
  @inline(__always) func speaksHTTP2(
    authorityPort: UInt16?, isGRPC: Bool, from cluster: ClusterIndex?, in state: @autoclosure () -> ServingState
  ) -> Bool {
    if isGRPC, keepsGRPCOnHTTP2(from: cluster, in: state().snapshot) { return true }
    guard target.hasSeveralVersions else { return target.protocol.isHTTP2 }
    // Another node does not tell the called port, so the one in the request's authority stands for it.
    let called = cluster.map { state().snapshot.clusters[$0].port } ?? authorityPort ?? 80
    return state().speaksHTTP2(at: target, calledAt: called)
  }

  /// Whether a gRPC call uses HTTP/2, which it needs. It does unless every declaration says HTTP/1.1 and no setting asks for an upgrade.
  private func keepsGRPCOnHTTP2(from cluster: ClusterIndex?, in snapshot: MeshSnapshot) -> Bool {
    if target.declared != .http || snapshot.settings.upgradesHTTP1 { return true }
    if let limits, limits.pool.http2 != .byPort { return true }
    guard let cluster else { return false }
    return snapshot.clusters[cluster].protocol != .http || snapshot.clusters[cluster].connectionPool.http2 != .byPort
  }

  /// The workload's index among the local workloads of another serving state; nil if the workload is gone.
  func localWorkload(in state: ServingState) -> Int? { state.activity.firstIndex { $0 === activity } }

  /// - Parameter state: the serving state with which the call began.
  func workloadKey(in state: ServingState) -> String {
    let snapshot = (newer ?? state).snapshot
    return snapshot.workloads[snapshot.localWorkloads[target.localWorkload].workload].key
  }

  /// - Parameter state: the serving state with which the call began.
  func point(in state: ServingState) -> EnforcementPoint { EnforcementPoint(.workload(target), in: newer ?? state) }

  mutating func refuse(with refusal: Admission.Refusal) {
    self.refusal = refusal.answer.flags
    isDenied = refusal.isDenial
  }

  /// Counts the call within the application's limits, unless it is counted already.
  mutating func acquire(_ wanted: Share) -> Admission.Refusal? {
    guard let limits, share == nil else { return nil }
    let refusal = limits.acquire(forRequest: wanted == .request)
    if refusal == nil { share = wanted }
    return refusal
  }

  /// Releases the call's capacity in the application's limits while it waits for a connection.
  mutating func releaseShare() {
    switch share {
    case nil: return
    case .request: limits?.load.endRequest()
    case .connection: limits?.load.closedConnection()
    }
    share = nil
  }

  /// Has to be called exactly once.
  mutating func end() {
    releaseShare()
    activity.ended()
  }
}
