import Inspection
import Networking
import Primitives
import SnapshotModel
import Synchronization
import Telemetry
import Trials

/// This node's `TrialCounters`, which `TrafficRecorder` writes when it reads the workers' counts. No request touches it.
package final class TrialCounts: Sendable {
  private let ledger: Mutex<TrialCounters> = Mutex(TrialCounters())

  package func with<Result: Sendable>(_ body: (inout TrialCounters, Instant) -> Result) -> Result {
    ledger.withLock { body(&$0, EventLoop.monotonicNow()) }
  }

  func count(_ changes: [MetricsReader.Change], of reading: MetricsReading, _ flows: [TrafficNames.Flow]) {
    if changes.isEmpty { return }
    let labels = reading.flowLabels
    for change in changes { count(change, labels[change.flow], flows[change.flow]) }
  }

  private func count(_ change: MetricsReader.Change, _ labels: FlowLabels, _ flow: TrafficNames.Flow) {
    let pair: TrialPair
    let service = labels.service
    let called =
      service.isRegistered ? TrialPair.Party(namespace: service.namespace, name: service.name) : .init(name: service.host)
    switch flow {
    case .sent(let call):
      pair = TrialPair(call.caller.kind == .gateway ? .gateway : .sent, from: Self.party(labels.source), to: called)
    case .received:
      pair = TrialPair(
        .received, from: Self.party(labels.source), to: called.isInMesh ? called : Self.party(labels.destination))
    case .unknown: return
    }
    let numbers = change.numbers
    let outcome = change.outcome
    // A connection's outcome is known when it ends, and `numbers` has that.
    let failures = outcome.requestProtocol != .tcp && outcome.failsTrial ? numbers.requests : numbers.failures
    let answers = AnswerCounts(
      outcome.answerInTrial, count: numbers.requests - min(numbers.requests, failures), durations: numbers.durations)
    with {
      $0.count(
        Tally(requests: numbers.requests, failures: failures), outcome.requestProtocol == .tcp ? nil : answers, of: pair, at: $1
      )
    }
  }

  func count(_ call: ReportedCall) {
    let pair: TrialPair
    switch call.side {
    case .sent(let sent):
      pair = TrialPair(
        sent.caller.kind == .gateway ? .gateway : .sent, from: .init(namespace: sent.caller.namespace, name: sent.caller.name),
        to: .init(namespace: sent.called.namespace, name: sent.called.name))
    case .received(let workload):
      let namespace = workload.prefix { $0 != "/" }
      pair = TrialPair(
        .received, from: .unknown,
        to: .init(namespace: String(namespace), name: String(workload.dropFirst(namespace.count + 1))))
    }
    let outcome = RequestOutcome(requestProtocol: .http, responseCode: call.status, flags: call.flags)
    with {
      $0.count(
        Tally(requests: 1, failures: outcome.failsTrial ? 1 : 0), AnswerCounts(outcome.answerInTrial, count: 1), of: pair,
        at: $1)
    }
  }

  /// Returns the workload as a party, under the name that the counts of refusals give it.
  private static func party(_ labels: WorkloadLabels) -> TrialPair.Party {
    let name = labels.canonicalService.isEmpty ? labels.workload : labels.canonicalService
    if name.isEmpty || name == WorkloadFacts.commandService, let id = (try? SPIFFEID(parsing: labels.principal))?.workload {
      return TrialPair.Party(namespace: id.namespace, name: id.serviceAccount)
    }
    return name.isEmpty ? .unknown : TrialPair.Party(namespace: labels.namespace, name: name)
  }
}
