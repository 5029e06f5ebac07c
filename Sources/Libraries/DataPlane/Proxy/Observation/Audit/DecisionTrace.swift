import SnapshotModel
import Telemetry
import Traffic

/// The record of a decision, kept where policies ask for it or deny the call.
final class DecisionTrace {
  /// The place of the decision: at a port of a local workload, or at a listener of its gateway.
  struct Place {
    /// Index into the local workloads of `state`.
    var localWorkload: Int
    var port: UInt16
    var isGateway: Bool
    var state: ServingState
    /// For an egress decision, which the caller's node makes, the snapshot index of the external service.
    var service: Int?

    var facts: WorkloadFacts? {
      let snapshot = state.snapshot
      guard snapshot.localWorkloads.indices.contains(localWorkload) else { return nil }
      let index = snapshot.localWorkloads[localWorkload].workload
      return snapshot.workloads.indices.contains(index) ? snapshot.workloads[index] : nil
    }
  }

  let place: Place
  let policies: InboundPolicies
  let isRequest: Bool
  let dryRun: DryRunResult?
  private let auditLine: [UInt8]?

  init(
    _ denial: AccessDenial?, by policies: InboundPolicies, of call: InboundCall<InboundRequest>, at place: Place,
    _ worker: Worker
  ) {
    self.place = place
    self.policies = policies
    isRequest = call.request != nil
    let opinions = policies.opinions(on: call, after: denial)
    dryRun = opinions.dryRun
    auditLine = worker.audit.line(denial, opinions.audit, of: call, at: place)
  }

  /// For an opaque connection, call this once it is known to carry no HTTP requests, which are authorized individually.
  func record(on worker: Worker) {
    worker.policyCounts.count(dryRunOf: self)
    if let auditLine { worker.audit.write(auditLine) }
  }
}

extension DecisionTrace {
  /// The values that Envoy's filter reports for its shadow rules.
  func append(_ fact: CommandOperator.DryRunFact, denies: Bool, to out: inout [UInt8]) {
    guard let verdict = denies ? dryRun?.deny : dryRun?.allow else { return }
    switch fact {
    case .result: out += (verdict.isAllowed ? "allowed" : "denied").utf8
    case .policy: if let rule = verdict.rule { out += rule.description.utf8 }
    }
  }
}
