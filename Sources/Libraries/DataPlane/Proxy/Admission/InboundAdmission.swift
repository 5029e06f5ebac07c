import Primitives
import SnapshotModel
import Traffic

/// One call at a workload of this node, from its admission to its end. Only this type knows the application's address, so no call gets
/// there past the pipeline.
struct InboundAdmission {
  enum Share { case request, connection }

  let target: InboundTarget
  /// Nil where the application is called without limits.
  let limits: ApplicationLimits?
  /// Set where the application was called by an address outside the mesh.
  let addressed: AddressedCall?
  /// A workload that leaves is waited for until its calls have ended.
  private let activity: WorkloadActivity
  /// Set where the workload came after the call had begun: the call's own state does not know it.
  private let newer: ServingState?
  /// The flags of the workload's refusal.
  private(set) var refusal: ResponseFlags = []
  /// A policy has refused the call, not a limit.
  private(set) var isDenied = false
  /// Set for a sampled request.
  var span: TraceSpan?
  /// Every step has passed the request. Only then may another attempt skip them.
  var hasPassed = false
  /// The call's present share of the limits.
  private var share: Share?

  init(_ target: InboundTarget, _ addressed: AddressedCall?, in state: ServingState) {
    self.target = target
    self.addressed = addressed
    limits = target.cluster.map { state.applicationLimits[$0] }
    activity = state.activity[target.localWorkload]
    newer = target.isNew ? state : nil
    activity.began()
  }

  /// The address at which the application listens.
  func application(in state: ServingState) -> (host: String, port: UInt16) {
    let snapshot = (newer ?? state).snapshot
    if let index = target.cluster, let endpoint = snapshot.inbound[index].endpoints.first {
      return (endpoint.address, endpoint.port)
    }
    let workload = snapshot.localWorkloads[target.localWorkload]
    guard target.isUndeclared else { return (workload.address, target.port) }
    let address = (newer ?? state).otherPorts.address(ofPort: target.port, of: workload, at: target.localWorkload)
    // The connector refuses port 0 as the kernel does a closed port.
    return address.map { ($0, target.port) } ?? (workload.address, 0)
  }

  /// The pool's key for connections to the application. With limits it is the same for all ways in. Otherwise it has the address:
  /// a container that is made anew keeps its endpoint, and the connections into its old network end without a word.
  func poolKey(of endpoint: UInt64) -> UInt64 {
    limits == nil || addressed?.isUsual == false ? endpoint &* 31 &+ target.endpoint : target.endpoint
  }

  /// The workload in another state, an index into its local workloads; nil when it is gone.
  func localWorkload(in state: ServingState) -> Int? { state.activity.firstIndex { $0 === activity } }

  /// - Parameter state: the call's own.
  func workloadKey(in state: ServingState) -> String {
    let snapshot = (newer ?? state).snapshot
    return snapshot.workloads[snapshot.localWorkloads[target.localWorkload].workload].key
  }

  /// - Parameter state: the call's own.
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

  /// Gives the share back for as long as the call waits for a connection.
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
