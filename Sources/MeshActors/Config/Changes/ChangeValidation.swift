import Cluster
import Consensus
import MeshObjects
import Primitives

/// All that the validation of a change reads besides the index, as a value, so that it can run outside the actor.
struct ChangeValidation: Sendable {
  /// Identifies the state that a change was validated on.
  struct Basis: Equatable, Sendable {
    let revision: LogIndex
    let storeRevision: LogIndex
    let epoch: RoleEpoch
    /// Tells apart two predicted states that have the same revisions.
    let prediction: UInt64
    let teams: Set<String>
    let isolatesTenants: Bool
  }

  struct Verdict: Sendable {
    let changeSet: ChangeSet
    let basis: Basis
    let decision: ConfigurationDecision
    let auxiliary: AuxiliaryChange?
  }

  let change: ConfigChange
  let state: ControlState
  let basis: Basis
  let settings: ReferenceRules.Settings
  let host: HostAdmission
  let cluster: ClusterRuntime
  let snapshots: SnapshotPublisher
  /// Seconds since 1970.
  let now: Int64

  /// Validates the change, and reviews what it does to gateways.
  ///
  /// - Parameter index: the objects of `state`. It is left as it was.
  func verdict(on changeSet: ChangeSet, _ index: inout ConfigurationIndex, isAbandoned: LongWork.IsAbandoned = { false })
    -> Verdict
  {
    CrashWatch.excusing("validating a change") { () -> Verdict in
      var decision = ConfigurationDecision.decide(
        change, state, &index, settings, cluster.secrets, now: now, host: host, read: changeSet
      )
      .withinQuotas(change, state, index)
      if !isAbandoned() { decision = decision.checkingLogins(change, state, index, cluster) }
      if !isAbandoned() { decision = reviewingGateways(after: decision, index) }
      let admission = CanaryAdmission(decision, of: change, on: state, at: cluster.clock.milliseconds()) { [cluster] in
        cluster.view.workloadRecords(in: $0)
      }
      decision = admission.decision.warningOfNoReturn(from: state)
      return Verdict(changeSet: changeSet, basis: basis, decision: decision, auxiliary: admission.auxiliary)
    }
  }

  /// The log entry of an accepted change. Throws if it would pass a limit of the state.
  func entry(for verdict: Verdict, attempt: Int) throws -> ObjectTransaction {
    let decision: ConfigurationDecision = verdict.decision
    let records: AuxiliaryChange? =
      decision.changesAnything
      ? MigratedPermissions.storing(on: state, gateways: cluster.view.gateways, with: verdict.auxiliary) : verdict.auxiliary
    let entry = ObjectTransaction(
      puts: decision.puts, deletes: decision.deletes, expectedRevision: LogIndex(decision.reply.revision),
      id: TransactionID(high: change.id.high, low: change.id.low &+ UInt64(attempt)), epoch: basis.epoch,
      author: change.author, auxiliary: records)
    if let limit = state.limit(passedBy: entry) { throw ConfigActor.error(passing: limit) }
    return entry
  }

  private func reviewingGateways(after decision: ConfigurationDecision, _ index: ConfigurationIndex) -> ConfigurationDecision {
    guard let gateways = GatewayChange(of: decision, index, settings, cluster.secrets) else { return decision }
    let access = GatewayReview(of: gateways, by: change.operation) { snapshots.gatewayDryRun(in: cluster.view) }
    let ports = GatewayPortReview(of: gateways, sites: settings.gatewaySites) { snapshots.gatewayDryRun(in: cluster.view) }
    return decision.adding((access?.findings ?? []) + (ports?.findings ?? []), to: change)
  }
}
