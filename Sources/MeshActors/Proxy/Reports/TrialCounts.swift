import Inspection
import Networking
import Primitives
import SnapshotModel
import Synchronization
import Telemetry
import Trials

/// This node's `TrialCounters`, which `TrafficRecorder` updates from the proxy threads' counts, off the request path.
package final class TrialCounts: Sendable {
  private let ledger: Mutex<TrialCounters> = Mutex(TrialCounters())

  package func with<Result: Sendable>(_ body: (inout TrialCounters, Instant) -> Result) -> Result {
    ledger.withLock { body(&$0, EventLoop.monotonicNow()) }
  }

  func count(_ calls: [CountedCalls]) {
    with { ledger, now in
      for one in calls { ledger.count(one.count, one.result, taking: one.durations, of: Self.pair(of: one), at: now) }
    }
  }

  private static func pair(of calls: CountedCalls) -> TrialPair {
    let source = calls.source
    let side: TrialPair.Side =
      if calls.receiver != nil { .received } else if source.caller.kind == .gateway { .gateway } else { .sent }
    if let labels = calls.labels { return pair(side, labels) }
    guard let workload = calls.receiver else {
      return TrialPair(
        side, from: .init(namespace: source.caller.namespace, name: source.caller.name),
        to: .init(namespace: source.called.namespace, name: source.called.name))
    }
    let namespace = workload.prefix { $0 != "/" }
    return TrialPair(
      side, from: .unknown, to: .init(namespace: String(namespace), name: String(workload.dropFirst(namespace.count + 1))))
  }

  static func pair(_ side: TrialPair.Side, _ labels: FlowLabels) -> TrialPair {
    let service = labels.service
    let called =
      service.isRegistered ? TrialPair.Party(namespace: service.namespace, name: service.name) : .init(name: service.host)
    return TrialPair(
      side, from: party(labels.source), to: side != .received || called.isInMesh ? called : party(labels.destination))
  }

  /// Returns the workload as a caller or callee, named as in the refusal counts.
  private static func party(_ labels: WorkloadLabels) -> TrialPair.Party {
    let name = labels.canonicalService.isEmpty ? labels.workload : labels.canonicalService
    if name.isEmpty || name == WorkloadFacts.commandService, let id = (try? SPIFFEID(parsing: labels.principal))?.workload {
      return TrialPair.Party(namespace: id.namespace, name: id.serviceAccount)
    }
    return name.isEmpty ? .unknown : TrialPair.Party(namespace: labels.namespace, name: name)
  }
}
