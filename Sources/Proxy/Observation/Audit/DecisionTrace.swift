import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// What is kept of a decision besides the answer: where policies ask for it, and of what they refuse.
final class DecisionTrace {
  /// Where the decision was made: at a port of a local workload, or at a listener of its gateway.
  struct Place {
    /// Index into the local workloads of `state`.
    var localWorkload: Int
    var port: UInt16
    var isGateway: Bool
    var state: ServingState
    /// Set where the workload calls a service outside the mesh, an index into the snapshot's: its own node has decided.
    var service: Int?

    /// The workload.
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

  fileprivate init(
    _ admission: Admission, by policies: InboundPolicies, of call: InboundCall<InboundRequest>, at place: Place,
    _ worker: Worker
  ) {
    self.place = place
    self.policies = policies
    isRequest = call.request != nil
    let opinions = policies.opinions(on: call, after: admission)
    dryRun = opinions.dryRun
    auditLine = worker.auditLine(admission.denial, opinions.audit, of: call, at: place)
  }

  /// Of an opaque connection this is done once it is known that it carries no requests, which are judged by themselves.
  func record(on worker: Worker) {
    if let dryRun { worker.dryRuns.count(dryRun, by: policies, ofRequest: isRequest, at: place) }
    if let auditLine { worker.write(auditLine: auditLine) }
  }
}

extension Admission {
  fileprivate var denial: AccessDenial? {
    if case .refused(let refusal) = self { refusal.denial } else { nil }
  }
}

extension DecisionTrace.Place {
  /// - Parameter state: the one that knows the target.
  init(_ target: InboundTarget, in state: ServingState) {
    self.init(localWorkload: target.localWorkload, port: target.port, isGateway: false, state: state)
  }

  init(gateway: Int, in state: ServingState) {
    let listener = state.snapshot.gateways[gateway]
    self.init(localWorkload: listener.localWorkload, port: listener.port, isGateway: true, state: state)
  }
}

extension DecisionTrace {
  /// What Envoy's filter tells of its shadow rules.
  func append(_ fact: CommandOperator.DryRunFact, denies: Bool, to out: inout [UInt8]) {
    guard let verdict = denies ? dryRun?.deny : dryRun?.allow else { return }
    switch fact {
    case .result: out += (verdict.isAllowed ? "allowed" : "denied").utf8
    case .policy: if let rule = verdict.rule { out += rule.description.utf8 }
    }
  }
}

extension Worker {
  /// nil where nothing is to be kept, which is nearly always so.
  func trace(
    _ admission: Admission, by policies: InboundPolicies?, at place: @autoclosure () -> DecisionTrace.Place,
    _ call: () -> InboundCall<InboundRequest>
  ) -> DecisionTrace? {
    guard let policies, policies.leavesTrace || admission.denial != nil && state.options.auditLog != nil else { return nil }
    let trace = DecisionTrace(admission, by: policies, of: call(), at: place(), self)
    if trace.isRequest { trace.record(on: self) }
    return trace
  }
}
